package nodecmd

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// notifyManager tells the service manager at socket, if there is one, that the node has started, and from then on how it is
// (sd_notify). A node has started when it listens: the first of three cannot serve before somebody starts the others. The
// returned function ends it.
func notifyManager(ctx context.Context, socket string, ready func() error, log *slog.Logger) (end func()) {
	if socket == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var teller sync.WaitGroup
	teller.Go(func() {
		tellStates(ctx, ready, func(state string) {
			if err := sendState(socket, state); err != nil {
				log.Warn("could not send the node's status to the service manager", "err", err)
			}
		})
	})
	return func() {
		cancel()
		teller.Wait()
	}
}

// tellStates tells each new state until ctx ends.
func tellStates(ctx context.Context, ready func() error, tell func(state string)) {
	for told := ""; ctx.Err() == nil; {
		status := "serving"
		if err := ready(); err != nil {
			status = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if status != told {
			tell("READY=1\nSTATUS=" + status)
			told = status
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	tell("STOPPING=1\nSTATUS=stopping")
}

// sendState connects for each state, as the manager may have been executed anew since the last one.
func sendState(socket, state string) error {
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	if err = conn.SetDeadline(time.Now().Add(10 * time.Second)); err == nil {
		_, err = conn.Write([]byte(state))
	}
	return errors.Join(err, conn.Close())
}

package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

// startSystemdNotifier reports the node's status to the service manager at socket with the
// sd_notify protocol, until stop is called. It does nothing if socket is empty. The node reports
// READY as soon as its store is open, because the first node of a new cluster cannot serve requests until
// the other nodes have been started.
func startSystemdNotifier(ctx context.Context, socket string, ready func() error, log *slog.Logger) (stop func()) {
	if socket == "" {
		return func() {}
	}
	return concurrent.Start(ctx, func(ctx context.Context) {
		reportStates(ctx, ready, func(state string) { notifySystemd(socket, state, log) })
	})
}

// startupExtension is how long systemd waits for further progress of a starting node.
const startupExtension = 10 * time.Minute

// startingState returns the sd_notify message of a node that has made progress in opening its store.
func startingState(status string) string {
	return fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\nSTATUS=%s", startupExtension.Microseconds(), status)
}

// notifySystemd sends one sd_notify message and logs a failure. It does nothing if socket is empty.
func notifySystemd(socket, state string, log *slog.Logger) {
	if socket == "" {
		return
	}
	if err := sendState(socket, state); err != nil {
		log.Warn("could not send the node's status to the service manager", "err", err)
	}
}

// reportStates polls ready once a second, and calls send with an sd_notify message whenever the
// status changes. When ctx is cancelled, it sends STOPPING and returns.
func reportStates(ctx context.Context, ready func() error, send func(state string)) {
	for lastStatus := ""; ctx.Err() == nil; {
		status := "serving"
		if err := ready(); err != nil {
			status = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if status != lastStatus {
			send("READY=1\nSTATUS=" + status)
			lastStatus = status
		}
		_ = timeutil.Sleep(ctx, time.Second)
	}
	send("STOPPING=1\nSTATUS=stopping")
}

// sendState sends one sd_notify message. It connects each time, because the service manager may
// have been re-executed since the last message.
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

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"cartwheel/internal/base/timeutil"
)

const (
	faultNone     = "healthy"
	faultKilled   = "killed"
	faultSlowDisk = "slow-disk"

	roleLeader   = "leader"
	roleFollower = "follower"

	stutterStop = 400 * time.Millisecond
	stutterRun  = 100 * time.Millisecond
	syncDelay   = 200 * time.Millisecond
	// restartPause lets the clients reconnect to a restarted server before the next server stops.
	restartPause = time.Second
)

// fault is one way in which servers fail.
type fault struct {
	name, title  string
	hasVictim    bool // whether the fault affects exactly one server
	lengthFactor int  // the row lasts at least this many times --for
	// inject blocks for as long as the fault lasts.
	inject func(context.Context, faultTarget) error
}

func allFaults() []fault {
	return []fault{
		{faultNone, "Healthy", false, 1, func(context.Context, faultTarget) error { return nil }},
		{faultKilled, "Killed", true, 1, killServer},
		// This row is longer, so that it includes the recovery of etcd's client through its keepalive.
		{"frozen", "Frozen", true, 2, func(ctx context.Context, t faultTarget) error { return t.freezeFor(ctx, time.Until(t.end)) }},
		{"stuttering", "Stopped for 400 ms of every 500", true, 1, stutterServer},
		{faultSlowDisk, "Slow disk (200 ms per fsync)", true, 1, slowDownDisk},
		{"rolling-restart", "Rolling restart", false, 1, restartEachServer},
	}
}

// faultLabel returns the name of a row, such as "frozen (leader)".
func faultLabel(name, role string) string {
	if role == "" {
		return name
	}
	return name + " (" + role + ")"
}

// faultTarget says where a fault is injected, and until when.
type faultTarget struct {
	*cluster
	store  failureStore
	victim *server
	end    time.Time
}

func (t faultTarget) waitForEnd(ctx context.Context) error {
	return timeutil.Sleep(ctx, time.Until(t.end))
}

func (t faultTarget) freezeFor(ctx context.Context, d time.Duration) error {
	if err := t.victim.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return errors.Join(timeutil.Sleep(ctx, d), t.victim.Resume())
}

func killServer(ctx context.Context, t faultTarget) error {
	t.victim.Kill()
	return t.waitForEnd(ctx)
}

func stutterServer(ctx context.Context, t faultTarget) (err error) {
	for err == nil && time.Now().Before(t.end) {
		err = errors.Join(t.freezeFor(ctx, stutterStop), timeutil.Sleep(ctx, stutterRun))
	}
	return err
}

// slowDisk can delay the system calls with which one server syncs its files.
type slowDisk struct {
	isSlow  atomic.Bool
	delayed atomic.Int64 // the number of calls that were delayed
	close   func() error // call it once, after the server has exited
}

var errNoSlowDisk = errors.New("a slow disk needs the seccomp notifications of Linux 5.19 or later")

func slowDownDisk(ctx context.Context, t faultTarget) error {
	disk := t.victim.disk
	disk.isSlow.Store(true)
	defer disk.isSlow.Store(false)
	if err := t.waitForEnd(ctx); err != nil {
		return err
	}
	return t.retryUntilSuccess(ctx, func(context.Context) error {
		if disk.delayed.Load() == 0 {
			return errors.New("the slow disk had no effect, because the server never synced a file")
		}
		return nil
	})
}

// restartEachServer follows the procedure of both stores' manuals, and may therefore last beyond t.end.
func restartEachServer(ctx context.Context, t faultTarget) error {
	for i, s := range t.servers {
		s.stop(stopTimeout)
		err := t.startProcess(s)
		if err == nil {
			err = t.retryUntilSuccess(ctx, t.store.checkHealth)
		}
		if err == nil {
			err = timeutil.Sleep(ctx, restartPause)
		}
		if err != nil {
			return fmt.Errorf("restart server %d: %w", i+1, err)
		}
	}
	return nil
}

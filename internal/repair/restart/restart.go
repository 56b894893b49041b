// Package restart ends a node whose store has failed, so that its supervisor starts the node again. Only a new process can
// write to a failed store (docs/decisions/0007).
package restart

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"cartwheel/internal/base/worker"
)

const (
	// minUptime limits the restarts of a node whose disk passes the probe, but keeps failing the store.
	minUptime     = 10 * time.Minute
	checkInterval = 10 * time.Second
)

// Worker returns a job that fails, and thereby stops the node, once failed returns an error and dir accepts a synced write.
// On a dead disk the node keeps running, because it may still serve reads, and could not start again.
func Worker(failed func() error, dir string, log *slog.Logger) worker.Worker {
	return worker.Worker{Name: "restart", Run: func(ctx context.Context) error {
		for wait := minUptime; ; wait = checkInterval {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(wait):
			}
			cause := failed()
			if cause == nil {
				continue
			}
			if err := probe(dir); err != nil {
				log.Warn("the node will exit for a restart when its disk accepts writes again", "err", err)
				continue
			}
			return fmt.Errorf("exiting for a restart (--exit-on-store-failure): %w", cause)
		}
	}}
}

// probe writes, syncs and removes a small file. It blocks while the disk hangs.
func probe(dir string) error {
	f, err := os.Create(filepath.Join(dir, "PROBE"))
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}

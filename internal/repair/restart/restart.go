// Package restart ends a node whose store has failed, so that its supervisor starts the node again. Only a new process can
// write to a failed store (docs/design/storage.md#disk-faults).
package restart

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/base/worker"
	"cartwheel/storage"
)

const (
	// minUptime limits the restarts of a node whose disk passes the probe, but keeps failing the store.
	minUptime     = 10 * time.Minute
	checkInterval = 10 * time.Second
)

// Worker returns a job that fails, and thereby stops the node, once the store in dir has failed and its disk works.
// On a dead or full disk the node keeps running, because it may still serve reads, and could not start again.
func Worker(store *storage.Store, dir string, log *slog.Logger) worker.Worker {
	return worker.Worker{Name: "restart", Run: func(ctx context.Context) error {
		for wait := minUptime; timeutil.Sleep(ctx, wait) == nil; wait = checkInterval {
			if store.Failed() == nil {
				continue
			}
			if err := probe(store, dir); err != nil {
				log.Warn("the node will exit for a restart when its disk accepts writes again", "err", err)
				continue
			}
			return errors.New("exiting for a restart, because the store has failed and its disk works again (--exit-on-store-failure)")
		}
		return nil
	}}
}

// probe returns an error unless dir has free space, and accepts a synced write. It blocks while the disk hangs.
func probe(store *storage.Store, dir string) error {
	if s := store.Stats(); s.FreeBytes < s.FloorBytes {
		return errors.New("the free space is below the reserve")
	}
	f, err := os.Create(filepath.Join(dir, "PROBE"))
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, fsync.File(f), f.Close(), os.Remove(f.Name()))
}

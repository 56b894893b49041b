package disk

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/synctrace"
)

// acrossTwoLogs returns the setup for an operation that commits once to the first log and twice to
// the second log, and then syncs all logs.
func acrossTwoLogs(noSync bool) synctrace.Setup {
	return func(t *testing.T, dir string) func() error {
		write := func(name, content string) error {
			return os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)
		}
		if err := errors.Join(write("00001.mem", ""), write("000001.vlog", "")); err != nil {
			t.Fatal(err)
		}

		return func() error {
			w, err := WatchLogs(dir, noSync, slog.New(slog.DiscardHandler))
			if err != nil {
				return errors.Join(err, w.Close())
			}
			return errors.Join(
				write("00001.mem", "a"), w.Sync(),
				write("00002.mem", "b"), w.Sync(),
				write("00002.mem", "bc"), w.Sync(),
				w.SyncAll(), w.Close(),
			)
		}
	}
}

func TestSyncOrderAcrossLogs(t *testing.T) {
	synctrace.Check(t, acrossTwoLogs(false), `
		sync 000001.vlog
		sync 00001.mem
		sync .

		write 00001.mem
		sync 00001.mem
		write 00002.mem
		sync 00002.mem
		sync .  # The new log needs its name.
		write 00002.mem
		sync 00002.mem

		sync 00001.mem
		sync 00002.mem
		sync .
		return`)
}

func TestSyncOrderAcrossUnsyncedLogs(t *testing.T) {
	synctrace.Check(t, acrossTwoLogs(true), `
		sync 000001.vlog
		sync .

		write 00001.mem
		write 00002.mem
		sync 00001.mem
		sync 00002.mem
		sync .
		return`)
}

package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// LogWatch makes commits durable: it syncs the log that Badger writes.
//
// Badger could do it, but it syncs the mappings of its files. That also writes the inode, for its
// time of change, and syncs the empty value log, where a failure is only logged. Where the system
// can sync a mapped file through another descriptor (OwnSync), the LogWatch has one, and a sync
// costs half.
//
// A new log is durable only when its directory entry is. Most file systems store the entry with the
// content, but POSIX does not promise that, so the directory is synced as well. The LogWatch
// notices a new log by its name: the numbers rise by one. The directory's time of change would not
// do, as it may stay the same for two changes within one clock tick.
type LogWatch struct {
	dir      string
	log      *slog.Logger
	off      bool     // commits are not synced
	next     int      // number of the log that Badger makes next
	path     string   // path of that log
	file     *os.File // the log that Badger writes now; nil if Badger syncs it
	switches int      // how often a new log has appeared
}

// WatchLogs begins to watch an open database, and syncs the files that Badger made when it opened. If off is set,
// only SyncAll syncs commits.
func WatchLogs(dir string, off bool, log *slog.Logger) (*LogWatch, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list logs: %w", err)
	}
	w := &LogWatch{dir: dir, log: log, off: off}
	for _, e := range entries {
		number, isLog := strings.CutSuffix(e.Name(), LogSuffix)
		if n, err := strconv.Atoi(number); isLog && err == nil {
			w.next = max(w.next, n)
		}
		if strings.HasSuffix(e.Name(), ValueLogSuffix) {
			if err := Sync(filepath.Join(dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	if w.next == 0 {
		// Badger makes a log when it opens. Without one its files have other names than this code
		// knows.
		return nil, fmt.Errorf("storage: the open database in %s has no log", dir)
	}
	w.expectNext()
	if w.off {
		return w, Sync(dir)
	}
	return w, w.switchLog()
}

// Sync makes the last commit durable. It looks for a new log first, which costs one failing stat.
func (w *LogWatch) Sync() error {
	if w.off {
		return nil
	}
	// Example: Badger writes 00007.mem, and path is 00008.mem. If that file is missing, the commit
	// is in log 7, which is open here. If it is there, Badger has gone on to it: look for
	// 00009.mem, and when that is missing, 00008.mem is the log to sync from now on.
	for grown := false; ; grown = true {
		_, err := os.Lstat(w.path)
		switch {
		case errors.Is(err, fs.ErrNotExist) && grown:
			w.switches++
			return w.switchLog()
		case errors.Is(err, fs.ErrNotExist):
			return w.syncFile()
		case err != nil:
			return fmt.Errorf("look for a new log: %w", err)
		}
		w.expectNext()
	}
}

// SyncAll makes every commit so far durable, also if syncs are off. Without a sync after each
// commit they may be in several logs. A log that disappears meanwhile has become a table, which
// Badger has synced.
func (w *LogWatch) SyncAll() error {
	logs, err := filepath.Glob(filepath.Join(w.dir, "*"+LogSuffix))
	if err != nil {
		return fmt.Errorf("list logs: %w", err)
	}
	for _, path := range logs {
		// Badger may delete a log between the listing and this sync.
		if err := Sync(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return Sync(w.dir)
}

// Switches returns how often a new log has appeared.
func (w *LogWatch) Switches() int { return w.switches }

// expectNext sets next and path to the log after the next one.
func (w *LogWatch) expectNext() {
	w.next++
	w.path = w.name(w.next)
}

func (w *LogWatch) name(number int) string {
	return filepath.Join(w.dir, fmt.Sprintf("%05d%s", number, LogSuffix))
}

// switchLog goes over to the newest log, which is the one before next. It makes durable what the
// log has already, and its directory entry. Every commit in the log before was synced, and no
// commit is in two logs.
func (w *LogWatch) switchLog() error {
	w.adviseLogs()
	if OwnSync {
		if err := w.Close(); err != nil {
			return err
		}
		file, err := os.OpenFile(w.name(w.next-1), os.O_RDWR, 0)
		if err != nil {
			return fmt.Errorf("open the new log: %w", err)
		}
		w.file = file
		if err := w.syncFile(); err != nil {
			return err
		}
	}
	return Sync(w.dir)
}

// syncFile makes the commits in the present log durable.
func (w *LogWatch) syncFile() error {
	if w.file == nil {
		return nil // Badger has synced its log itself
	}
	if err := syncData(w.file); err != nil {
		return fmt.Errorf("sync the log %s: %w", w.file.Name(), err)
	}
	return nil
}

// adviseLogs stops the kernel from reading ahead in logs (see NoReadAhead). Without that all
// works, but syncs write more.
func (w *LogWatch) adviseLogs() {
	if err := NoReadAhead(w.dir, LogSuffix); err != nil {
		w.log.Warn("could not disable read-ahead for the write-ahead log; syncs may write more data than necessary",
			"err", err)
	}
}

// Close closes the log. Nothing may be committed afterwards.
func (w *LogWatch) Close() error {
	if w == nil || w.file == nil {
		return nil
	}
	file := w.file
	w.file = nil
	if err := file.Close(); err != nil {
		return fmt.Errorf("close the log %s: %w", file.Name(), err)
	}
	return nil
}

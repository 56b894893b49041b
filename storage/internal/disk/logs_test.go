package disk

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestSyncDoesNotWaitForAdvice(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "00001"+LogSuffix), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	w, err := WatchLogs(dir, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	w.adviceMu.Lock() // as during a long search of the mappings
	for range 3 {
		err = errors.Join(err, os.WriteFile(w.nextPath, nil, 0o600), w.Sync())
	}
	w.adviceMu.Unlock()
	if err := errors.Join(err, w.Close()); err != nil || w.Switches() != 3 || w.isAdviceQueued.Load() {
		t.Errorf("%d new logs, advice is still queued: %v, error: %v", w.Switches(), w.isAdviceQueued.Load(), err)
	}
}

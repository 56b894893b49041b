package sim

import (
	"bytes"
	"log/slog"
	"sync/atomic"
)

// cancellationWatcher notices when the cluster cancels a membership change by itself, as it must if all
// next owners of some keys were force-removed. Like an operator, it learns that from the log.
type cancellationWatcher struct{ hasSeenOne atomic.Bool }

// watch returns a logger that also passes its warnings to w.
func (w *cancellationWatcher) watch(log *slog.Logger) *slog.Logger {
	warnings := slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})
	return slog.New(slog.NewMultiHandler(log.Handler(), warnings))
}

func (w *cancellationWatcher) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("rolling back the membership change")) {
		w.hasSeenOne.Store(true)
	}
	return len(line), nil
}

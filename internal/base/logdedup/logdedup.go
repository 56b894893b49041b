// Package logdedup keeps repeated messages from flooding the log.
package logdedup

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// window is how long repetitions of a log line are suppressed.
	window = time.Minute
	// maxVariants is how many lines with the same message but different attributes are logged in
	// one window. A fault that affects every partition must be visible, but must not fill the disk.
	maxVariants = 5
	// maxMessages bounds the memory of a handler. Further messages are logged without deduplication.
	maxMessages = 1000
)

// Handler is a [slog.Handler] that logs identical lines once per minute, and then reports how many
// it has suppressed. It ignores numbers in the message, because libraries put ports and times
// there. It never suppresses debug lines. It is safe for concurrent use.
//
// For example, if a line occurs every five seconds, the first occurrence is logged at once. After a
// minute the last occurrence is logged, with the attributes times=11 and within=1m0s.
type Handler struct {
	next      slog.Handler
	attrsHash uint64 // of the attributes and groups that were added with WithAttrs and WithGroup
	state     *state // shared with all derived handlers
}

// state holds the open windows, by message. Numbers in the message are replaced by "#".
type state struct {
	mu      sync.Mutex
	windows map[string]*messageWindow
}

// messageWindow tracks one message from its first occurrence until the window expires.
type messageWindow struct {
	start       time.Time
	logged      []uint64 // hashes of the logged lines, at most maxVariants
	suppressed  int
	last        slog.Record  // the last suppressed line
	lastHandler slog.Handler // the handler that would have logged it
}

// NewHandler returns a handler that passes the deduplicated lines to next.
func NewHandler(next slog.Handler) *Handler {
	return &Handler{next: next, state: &state{windows: map[string]*messageWindow{}}}
}

var (
	digits   = regexp.MustCompile(`\d+`)
	hashSeed = maphash.MakeSeed()
)

// Enabled implements [slog.Handler].
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle logs the record, unless the current window already has an identical line, or five lines
// with the same message. It first logs the counts of any expired windows. Debug records are always
// passed on.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return h.next.Handle(ctx, r)
	}
	h.FlushExpired(r.Time)
	message := digits.ReplaceAllString(r.Message, "#")
	lineHash := maphash.String(hashSeed, message) ^ h.attrsHash
	r.Attrs(func(a slog.Attr) bool {
		lineHash = lineHash*31 + maphash.String(hashSeed, a.String())
		return true
	})
	if !h.state.admitLine(message, lineHash, r, h.next) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// admitLine records an occurrence of a line, and reports whether the line should be logged.
func (s *state) admitLine(message string, lineHash uint64, r slog.Record, handler slog.Handler) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.windows[message]
	if w == nil {
		if len(s.windows) >= maxMessages {
			return true
		}
		w = &messageWindow{start: r.Time}
		s.windows[message] = w
	}
	if slices.Contains(w.logged, lineHash) || len(w.logged) == maxVariants {
		w.suppressed++
		w.last, w.lastHandler = r.Clone(), handler
		return false
	}
	w.logged = append(w.logged, lineHash)
	return true
}

// FlushExpired logs the counts of suppressed lines for all windows that have expired. Call it
// periodically, because otherwise a count would appear only when the next line is logged.
func (h *Handler) FlushExpired(now time.Time) { h.state.closeWindows(now, window) }

// Flush logs the counts of all suppressed lines. Call it before the process exits.
func (h *Handler) Flush(now time.Time) { h.state.closeWindows(now, 0) }

// closeWindows closes the windows that are at least minAge old. For each window with suppressed
// lines, it logs the last of those lines and their count.
func (s *state) closeWindows(now time.Time, minAge time.Duration) {
	s.mu.Lock()
	var closed []*messageWindow
	for message, w := range s.windows {
		if now.Sub(w.start) >= minAge {
			delete(s.windows, message)
			if w.suppressed > 0 {
				closed = append(closed, w)
			}
		}
	}
	s.mu.Unlock()
	slices.SortFunc(closed, func(a, b *messageWindow) int {
		return cmp.Or(a.last.Time.Compare(b.last.Time), strings.Compare(a.last.Message, b.last.Message))
	})
	for _, w := range closed {
		w.last.AddAttrs(slog.Int("times", w.suppressed), slog.Duration("within", now.Sub(w.start).Round(time.Second)))
		_ = w.lastHandler.Handle(context.Background(), w.last) // slog.Logger ignores this error too.
	}
}

// WithAttrs implements [slog.Handler]. The new handler shares its windows with h.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	hash := h.attrsHash
	for _, a := range attrs {
		hash = hash*31 + maphash.String(hashSeed, a.String())
	}
	return &Handler{h.next.WithAttrs(attrs), hash, h.state}
}

// WithGroup implements [slog.Handler]. The new handler shares its windows with h.
func (h *Handler) WithGroup(name string) slog.Handler {
	return &Handler{h.next.WithGroup(name), h.attrsHash*31 + maphash.String(hashSeed, name), h.state}
}

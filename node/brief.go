package node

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
	// briefFor is for how long a line is not repeated. After that the log says how often the line has come.
	briefFor = time.Minute
	// briefLines is how many different lines of one message are logged in that time. A fault that hits every partition
	// must be seen, and must not fill the disk.
	briefLines = 5
	// briefTopics bounds the memory. Messages beyond it are all logged.
	briefTopics = 1000
)

// brief is a [slog.Handler] that logs equal lines once, and later how many it has left out. Numbers in the message make
// no difference, as libraries put ports and times there. Debug lines are all logged.
//
// For example, a line comes every five seconds for a minute. The first one is logged. After the minute the last one
// follows, with times=11 and the time within which the lines came.
type brief struct {
	slog.Handler
	attrs uint64 // what was given to With
	*said
}

// said has the lines of the last minute. It is safe for concurrent use.
type said struct {
	mu     sync.Mutex
	topics map[string]*topic
}

// topic is one message.
type topic struct {
	since   time.Time
	lines   []uint64    // hashes of the lines that were logged, at most briefLines
	left    int         // lines that were left out
	last    slog.Record // the last line that was left out
	handler slog.Handler
}

func newBrief(h slog.Handler) *brief {
	return &brief{Handler: h, said: &said{topics: map[string]*topic{}}}
}

var (
	number   = regexp.MustCompile(`\d+`)
	lineSeed = maphash.MakeSeed()
)

// Handle logs the line, unless an equal one was logged lately.
func (b *brief) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return b.Handler.Handle(ctx, r)
	}
	b.catchUp(r.Time, briefFor)
	name := number.ReplaceAllString(r.Message, "#")
	line := maphash.String(lineSeed, name) ^ b.attrs
	r.Attrs(func(a slog.Attr) bool {
		line = line*31 + maphash.String(lineSeed, a.String())
		return true
	})
	if !b.shouldLog(name, line, r, b.Handler) {
		return nil
	}
	return b.Handler.Handle(ctx, r)
}

// shouldLog reports whether the line is to be logged.
func (s *said) shouldLog(name string, line uint64, r slog.Record, h slog.Handler) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[name]
	if t == nil {
		if len(s.topics) >= briefTopics {
			return true
		}
		t = &topic{since: r.Time}
		s.topics[name] = t
	}
	if slices.Contains(t.lines, line) || len(t.lines) == briefLines {
		t.left++
		t.last, t.handler = r.Clone(), h
		return false
	}
	t.lines = append(t.lines, line)
	return true
}

// catchUp ends the topics that began at least so long ago. If lines of a topic were left out, it logs the last of them
// and their number.
func (s *said) catchUp(now time.Time, ago time.Duration) {
	s.mu.Lock()
	var over []*topic
	for name, t := range s.topics {
		if now.Sub(t.since) >= ago {
			delete(s.topics, name)
			if t.left > 0 {
				over = append(over, t)
			}
		}
	}
	s.mu.Unlock()
	slices.SortFunc(over, func(a, b *topic) int {
		return cmp.Or(a.last.Time.Compare(b.last.Time), strings.Compare(a.last.Message, b.last.Message))
	})
	for _, t := range over {
		t.last.AddAttrs(slog.Int("times", t.left), slog.Duration("within", now.Sub(t.since).Round(time.Second)))
		_ = t.handler.Handle(context.Background(), t.last) // as slog does with what a handler returns
	}
}

// WithAttrs returns a handler that leaves out lines together with b.
func (b *brief) WithAttrs(attrs []slog.Attr) slog.Handler {
	sum := b.attrs
	for _, a := range attrs {
		sum = sum*31 + maphash.String(lineSeed, a.String())
	}
	return &brief{b.Handler.WithAttrs(attrs), sum, b.said}
}

// WithGroup returns a handler that leaves out lines together with b.
func (b *brief) WithGroup(name string) slog.Handler {
	return &brief{b.Handler.WithGroup(name), b.attrs*31 + maphash.String(lineSeed, name), b.said}
}

package sim

import (
	"context"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"sync"
)

const continuedActors = "continued"

// startCounter is a log handler that counts the starts of nodes, under continuedActors or under their
// reason for taking new actors.
type startCounter struct {
	mu     sync.Mutex
	counts map[string]int
}

func (s *startCounter) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelInfo }
func (s *startCounter) WithAttrs([]slog.Attr) slog.Handler           { return s }
func (s *startCounter) WithGroup(string) slog.Handler                { return s }

func (s *startCounter) Handle(_ context.Context, r slog.Record) error {
	if !strings.HasSuffix(r.Message, "actor ids in vector clocks") {
		return nil
	}
	decision := continuedActors
	for a := range r.Attrs {
		if a.Key == "why" {
			decision = strconv.Quote(a.Value.String())
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[decision]++
	return nil
}

func (s *startCounter) result() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.counts)
}

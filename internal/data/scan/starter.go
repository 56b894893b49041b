package scan

import (
	"context"
	"slices"
	"sync"
	"time"
)

// A node starts only the lists that it can finish. A list needs one of a few turns, so that the
// pages of a flood do not queue until their clients have left. A list that is slow although no page
// is queued waits for a disk, a distant member or its client, and hands its turn on early.

const (
	maxTurns = 16
	// A running list checks after each turnTime whether it can hand on its turn, and keeps the turn for maxTurnTime at most.
	turnTime    = 10 * time.Millisecond
	maxTurnTime = time.Second
	// For impatienceTime after a client has given up waiting, the newest list starts first, because older ones would probably
	// be wasted too. Otherwise lists start in order, so that a burst starves none of them.
	impatienceTime = 2 * time.Second
)

// starter hands out the turns. Its callers bound the number of waiting lists.
type starter struct {
	isBusy func() bool

	mu       sync.Mutex
	taken    int
	waiting  []chan struct{} // oldest first; closing a channel passes a turn
	gaveUpAt time.Time
}

// run waits for a turn, and then calls read.
func (s *starter) run(ctx context.Context, read func(context.Context) error) error {
	hasWaited, err := s.takeTurn(ctx)
	if err != nil {
		return err
	}

	defer s.holdTurn()()

	err = read(ctx)
	if hasWaited && ctx.Err() != nil {
		s.noteGaveUp()
	}
	return err
}

func (s *starter) takeTurn(ctx context.Context) (hasWaited bool, err error) {
	s.mu.Lock()
	if s.taken < maxTurns {
		s.taken++
		s.mu.Unlock()
		return false, nil
	}

	turn := make(chan struct{})
	s.waiting = append(s.waiting, turn)
	s.mu.Unlock()

	select {
	case <-turn:
		return true, nil
	case <-ctx.Done():
	}

	s.noteGaveUp()
	if hasTurn := !s.stopWaiting(turn); hasTurn {
		s.passTurn()
	}
	return true, contextError(ctx)
}

// holdTurn passes the caller's turn on when the list turns out to be waiting, or else when end is called.
func (s *starter) holdTurn() (end func()) {
	var mu sync.Mutex // guards timer, which is nil once the turn has been passed on
	var timer *time.Timer
	start := time.Now()

	passOn := func() {
		timer.Stop()
		timer = nil
		s.passTurn()
	}

	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(turnTime, func() {
		mu.Lock()
		defer mu.Unlock()

		switch {
		case timer == nil:
		case s.isBusy() && time.Since(start) < maxTurnTime:
			timer.Reset(turnTime)
		default:
			passOn()
		}
	})

	return func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			passOn()
		}
	}
}

func (s *starter) noteGaveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gaveUpAt = time.Now()
}

// stopWaiting removes a list from the queue, and reports whether it was still there.
func (s *starter) stopWaiting(turn chan struct{}) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := slices.Index(s.waiting, turn)
	if i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}
	return i >= 0
}

func (s *starter) passTurn() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.waiting) == 0 {
		s.taken--
		return
	}

	next := 0
	if time.Since(s.gaveUpAt) < impatienceTime {
		next = len(s.waiting) - 1
	}
	close(s.waiting[next])
	s.waiting = slices.Delete(s.waiting, next, next+1)
}

package engine

import (
	"testing"
	"testing/synctest"
)

func TestSnapshots(t *testing.T) {
	s := NewSnapshots(5)
	a, _ := s.Acquire()
	b, _ := s.Acquire()
	if got := s.Publish(6); a != 5 || b != 5 || got != 5 {
		t.Errorf("acquired %d and %d, oldest %d, want 5", a, b, got)
	}
	c, _ := s.Acquire()
	s.Release(a)
	if got := s.Publish(7); c != 6 || got != 5 {
		t.Errorf("acquired %d, oldest %d, want 6 and 5", c, got)
	}
	s.Release(b)
	if got := s.Publish(8); got != 6 {
		t.Errorf("oldest %d, want 6", got)
	}
	synctest.Test(t, func(t *testing.T) {
		s := NewSnapshots(1)
		at, _ := s.Acquire()
		closed := false
		go func() { s.Close(); closed = true }()
		synctest.Wait()
		if _, err := s.Acquire(); err == nil || closed {
			t.Errorf("acquired after close: %t, close returned under a reader: %t", err == nil, closed)
		}
		s.Release(at)
		synctest.Wait()
		if !closed {
			t.Error("close still blocks after the last reader")
		}
	})
}

// During a long scan, short readers use many timestamps. Their entries must not accumulate, because
// every later release searches the list.
func TestSnapshotListStaysShortDuringALongRead(t *testing.T) {
	s := NewSnapshots(1)
	long, _ := s.Acquire()
	for at := uint64(2); at < 1000; at++ {
		if got := s.Publish(at); got != long {
			t.Fatalf("oldest %d, want %d", got, long)
		}
		short, _ := s.Acquire()
		other, _ := s.Acquire()
		s.Release(short)
		s.Release(other)
		if n := len(s.open); n != 1 {
			t.Fatalf("%d entries after %d short readers", n, at)
		}
	}
	s.Release(long)
	if got := s.Publish(1000); got != 1000 || len(s.open) != 0 {
		t.Errorf("oldest %d, %d entries", got, len(s.open))
	}
}

package memnet

import (
	"sync"
	"time"
)

// signal is a condition variable for state that a mutex guards. Unlike sync.Cond, it supports a
// deadline.
type signal struct {
	ch      chan struct{}
	waiters int
}

// broadcast wakes all waiters. The caller must hold the mutex.
func (s *signal) broadcast() {
	if s.waiters > 0 {
		close(s.ch)
		s.ch, s.waiters = nil, 0
	}
}

// wait releases mu, blocks until the next broadcast, the time until or the closing of stop, and
// locks mu again. A zero time means no deadline, and stop may be nil.
func (s *signal) wait(mu *sync.Mutex, until time.Time, stop <-chan struct{}) {
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	ch := s.ch
	s.waiters++
	mu.Unlock()
	defer mu.Lock()
	var timeout <-chan time.Time
	if !until.IsZero() {
		t := time.NewTimer(time.Until(until))
		defer t.Stop()
		timeout = t.C
	}
	select {
	case <-ch:
	case <-timeout:
	case <-stop:
	}
}

// earliest returns the earlier of two times. The zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// hasExpired reports whether a deadline has passed. The zero deadline never expires.
func hasExpired(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// mix hashes two numbers into one with the finalizer of splitmix64.
func mix(a, b uint64) uint64 {
	x := a ^ b*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// hashString returns the FNV-1a hash of s.
func hashString(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// withProbability returns true with probability p, given a uniformly distributed roll.
func withProbability(roll uint64, p float64) bool { return float64(roll>>11)/(1<<53) < p }

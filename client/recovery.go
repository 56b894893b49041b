package client

import (
	"net/http"
	"time"
)

// This file suspects slow endpoints, and tests suspect endpoints before calls use them again.

const (
	// A suspect endpoint must pass a series of probes, because a node that pauses again and again passes a single one.
	recoveryProbes   = 12
	recoveryInterval = 100 * time.Millisecond
	// minSlowProbe is the shortest latency at which a probe counts as slow.
	minSlowProbe = 100 * time.Millisecond
	// Probes cannot detect a slow disk. The cooldown therefore doubles, up to maxRelapses times, whenever an endpoint
	// proves slow again within relapseWindow of the end of such a cooldown.
	relapseWindow = time.Minute
	maxRelapses   = 3
)

// suspectSlowLocked starts the cooldown of a slow endpoint, unless more than half of the endpoints would then be
// suspect. Without that limit, an overloaded cluster would have its load concentrated on ever fewer nodes.
func (e *endpointPool) suspectSlowLocked(i int, now time.Time) {
	if !e.states[i].cooldownUntil.IsZero() || !e.hasRoomForSuspectLocked() {
		return
	}
	s := &e.liveness[i]
	s.relapses = min(s.relapses+1, maxRelapses)
	if now.Sub(s.slowUntil) > relapseWindow {
		s.relapses = 0
	}
	e.states[i].suspect(now, e.cooldown<<s.relapses)
	s.slowUntil = e.states[i].cooldownUntil
}

func (e *endpointPool) hasRoomForSuspectLocked() bool {
	suspects := 1
	for _, s := range e.states {
		if !s.cooldownUntil.IsZero() {
			suspects++
		}
	}
	return 2*suspects <= len(e.states)
}

// makeRoomForSuspectLocked ends the cooldowns of endpoints that were only slow, until endpoint i can become suspect. A brief
// delay of a healthy endpoint would otherwise keep a failing endpoint in use.
func (e *endpointPool) makeRoomForSuspectLocked(i int) {
	for other := range e.states {
		if e.states[i].cooldownUntil.IsZero() && !e.hasRoomForSuspectLocked() && e.states[other].cooldownUntil.Equal(e.liveness[other].slowUntil) {
			e.states[other].cooldownUntil, e.states[other].suspectSince = time.Time{}, time.Time{}
		}
	}
}

// startRecoveryLocked tests the suspect endpoint i in the background, unless a test is already running. It returns false
// if the pool sends no probes.
func (e *endpointPool) startRecoveryLocked(i int) bool {
	if !e.watchRequests || e.probeCtx.Err() != nil {
		return false
	}
	if !e.liveness[i].recovering {
		e.liveness[i].recovering = true
		since, limit := e.states[i].suspectSince, e.slowProbeAfter
		e.probes.Go(func() { e.finishRecovery(i, since, e.passesProbes(i, limit)) })
	}
	return true
}

// passesProbes reports whether endpoint i responds to each probe of a series within the limit.
func (e *endpointPool) passesProbes(i int, limit time.Duration) bool {
	for range recoveryProbes {
		select {
		case <-time.After(recoveryInterval):
		case <-e.probeCtx.Done():
			return false
		}
		start := time.Now()
		status, _ := e.sendProbe(i)
		if status == 0 || status >= http.StatusInternalServerError || time.Since(start) > limit {
			return false
		}
	}
	return true
}

// finishRecovery ends or renews the suspicion that began at since.
func (e *endpointPool) finishRecovery(i int, since time.Time, passed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.liveness[i].recovering = false
	switch s := &e.states[i]; {
	case !s.suspectSince.Equal(since) || e.probeCtx.Err() != nil: // A call has had a newer result, or the pool is closed.
	case passed:
		*s = endpointState{}
	default:
		s.failures++
		s.suspect(time.Now(), e.cooldown)
	}
}

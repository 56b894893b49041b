package web

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/server/admission"
	"cartwheel/ring"
)

// This file shows the refusals of the admission control to operators, in the log and in the
// node's health report.

const (
	// refusalLogInterval is the time between two log lines for one cause. The node's logger drops
	// repeated lines too, but formats them first, which is too costly for every refusal.
	refusalLogInterval = time.Minute
	// recentRefusalAge is how long a refusal is reported. It bridges the pauses in which the
	// admission control tests whether an overload has ended.
	recentRefusalAge = 10 * time.Second
)

type refusalCause struct {
	kind     admission.Kind
	isHotKey bool
}

type refusalTimes struct {
	latest time.Time
	logged time.Time
}

// refusalHistory remembers the latest refusal for each cause. Its zero value is ready, and it is
// safe for concurrent use.
type refusalHistory struct {
	mu     sync.Mutex
	causes map[refusalCause]refusalTimes
}

// record notes a refusal, and reports whether the caller must log it.
func (h *refusalHistory) record(cause refusalCause, now time.Time) (mustLog bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	times, isKnown := h.causes[cause]
	times.latest = now
	mustLog = !isKnown || now.Sub(times.logged) >= refusalLogInterval
	if mustLog {
		times.logged = now
	}

	if h.causes == nil {
		h.causes = map[refusalCause]refusalTimes{}
	}
	h.causes[cause] = times
	return mustLog
}

// RecentRefusals returns the sorted labels of the kinds of requests that have recently been refused
// because of an overload, and because of a hot key.
func (rt *Router) RecentRefusals() (overloaded, hotKey []string) {
	if rt.cfg.Admission.HasRefusedConns(recentRefusalAge) {
		overloaded = append(overloaded, admission.Connection.String())
	}

	rt.refusals.mu.Lock()
	defer rt.refusals.mu.Unlock()

	for cause, times := range rt.refusals.causes {
		if time.Since(times.latest) >= recentRefusalAge {
			continue
		}
		if cause.isHotKey {
			hotKey = append(hotKey, cause.kind.String())
		} else {
			overloaded = append(overloaded, cause.kind.String())
		}
	}

	slices.Sort(overloaded)
	slices.Sort(hotKey)
	return overloaded, hotKey
}

// reportRefusal records an error of the admission control. It ignores an abandoned wait, because
// one impatient client proves no overload.
func (c *Context) reportRefusal(err error) {
	if errors.Is(err, admission.ErrAbandoned) {
		return
	}

	cause := refusalCause{kind: c.turn.kind, isHotKey: errors.Is(err, admission.ErrHotKey)}
	mustLog := c.router.refusals.record(cause, time.Now())
	if mustLog {
		c.logRefusal(cause)
	}
}

// logRefusal never names the key, which can be a secret such as a session id.
func (c *Context) logRefusal(cause refusalCause) {
	log := c.router.cfg.Logger
	kind := cause.kind.String()
	if !cause.isHotKey {
		log.Warn("refusing requests because of an overload; see docs/operate/overload.md", "kind", kind)
		return
	}

	// No handler has checked the names yet, so they are shortened and stay percent-encoded.
	typ := fmt.Sprintf("%.255s", cmp.Or(c.PathVar("type"), ring.DefaultType))
	bucket := fmt.Sprintf("%.255s", c.PathVar("bucket"))
	log.Warn("refusing requests for a hot key; see docs/operate/overload.md", "kind", kind, "type", typ, "bucket", bucket)
}

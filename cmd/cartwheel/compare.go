package main

import (
	"strings"

	"cartwheel/internal/monitor/health"
)

// compare judges the replicas' copies by each other.
func compare(replicas []replicaState) []health.CopyState {
	copies := make([]health.Copy, len(replicas))
	for i, r := range replicas {
		clock := make(map[string]uint64, len(r.Clock))
		for _, c := range r.Clock {
			clock[c.actor.String()] = c.Counter
		}
		copies[i] = health.Copy{Silent: r.Error != "", Missing: r.Missing, Digest: r.Digest, Clock: clock}
	}
	return health.CompareCopies(copies)
}

// conclusion says the result in a sentence.
func conclusion(p palette, replicas []replicaState, states []health.CopyState) string {
	var off, silent []string
	held := false
	for i, v := range states {
		switch v {
		case health.CopySame:
			held = true
		case health.CopyBehind, health.CopyDiffers, health.CopyMissing:
			held = true
			off = append(off, printable(replicas[i].Name))
		case health.CopyUnknown:
			silent = append(silent, printable(replicas[i].Name))
		}
	}
	tail := ""
	if len(silent) > 0 {
		tail = p.warn.Sprintf("; no response from %s", strings.Join(silent, ", "))
	}
	switch {
	case len(off) > 0:
		return p.bad.Sprintf("replicas out of sync: %s", strings.Join(off, ", ")) + "; read the key with --r all to trigger read repair" + tail
	case !held:
		return "none of the replicas that responded has this key" + tail
	}
	return p.good.Sprint("all replicas that responded are in sync") + tail
}

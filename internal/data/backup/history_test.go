package backup

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestHasDiverged(t *testing.T) {
	none, a, b := []string{}, []string{"a"}, []string{"b"}
	for name, c := range map[string]struct {
		saved, removed            []string
		backupEpoch, currentEpoch uint64
		want                      bool
	}{
		"no removal":                     {none, none, 1, 1, false},
		"before a removal":               {none, a, 1, 2, false},
		"after a removal":                {a, []string{"a", "b"}, 1, 2, false},
		"snapshots after a removal":      {a, a, 2, 1, false},
		"snapshots, then a removal":      {none, a, 2, 1, false},
		"mutual removal":                 {a, b, 1, 2, true},
		"the backup removed the cluster": {a, none, 0, 0, true},
		"old format, before a removal":   {nil, a, 1, 1, false},
		"old format, snapshots":          {nil, none, 2, 1, false},
		"old format, unknown round":      {nil, a, 2, 1, true},
	} {
		if got := hasDiverged(c.saved, c.removed, c.backupEpoch, c.currentEpoch); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// The cluster has last reaped at the time 100.
func TestMissingKeyOfAnotherHistory(t *testing.T) {
	for _, c := range []struct {
		backupEpoch uint64
		writtenAt   []int64
		want        Outcome
	}{
		{200, []int64{100}, Reaped},
		{200, []int64{101}, Restored},
		{200, []int64{101, 50}, Reaped},
		{100, []int64{50}, Restored},
		{90, []int64{50}, Reaped},
	} {
		var saved vclock.Object
		for _, at := range c.writtenAt {
			s := versionMaker{vclock.TimeOf(time.UnixMilli(at))}
			saved = merged(saved, s.put(vclock.Object{}, "v"))
		}
		p := restorePolicy{diverged: true, backupEpoch: c.backupEpoch, currentEpoch: 100, now: now}
		if _, got := p.decide(saved, vclock.Object{}, false); got != c.want {
			t.Errorf("%+v: an ordinary key is %s", c, got)
		}
		lock := registerState(5, "v")
		lock.Value.Time = vclock.TimeOf(time.UnixMilli(c.writtenAt[len(c.writtenAt)-1]))
		if _, got := p.decideRegister(lock, registerState(0, ""), 1, 0); got != c.want {
			t.Errorf("%+v: a linearizable key is %s", c, got)
		}
	}
}

func TestLinearizableKeyOfAnotherHistoryIsNeverReplaced(t *testing.T) {
	for _, version := range []uint64{4, 5, 6} {
		for timeOrder := -1; timeOrder <= 1; timeOrder++ {
			// The states alone reveal another history if they share a version, or if their times contradict their versions.
			p := restorePolicy{diverged: version != 5 && (5-int(version))*timeOrder >= 0, now: now}
			for values, want := range map[[2]string]Outcome{
				{"v", "w"}: Rewritten, {"", "w"}: Rewritten, {"v", ""}: Deleted, {"v", "v"}: Unchanged, {"", ""}: Unchanged,
			} {
				if write, got := p.decideRegister(registerState(5, values[0]), registerState(version, values[1]), vclock.Time(1+timeOrder), 1); write || got != want {
					t.Errorf("%q at version %d, time order %d: %s, write=%t; want %s", values, version, timeOrder, got, write, want)
				}
			}
		}
	}
}

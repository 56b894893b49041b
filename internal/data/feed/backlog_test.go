package feed

import (
	"fmt"
	"testing"
	"time"
)

// testBacklog is a backlog for the members 0 to 2 with its cursor and a clock.
type testBacklog struct {
	backlog
	cursor cursor
	now    time.Time
}

func newTestBacklog() *testBacklog {
	return &testBacklog{
		backlog: backlog{queues: map[memberID]*queue{0: {}, 1: {}, 2: {}}, sent: newSentVersions(), expired: newSentVersions()},
		cursor:  cursor{positions: []position{{member: 0}, {member: 1}, {member: 2}}}, now: time.Unix(1, 0),
	}
}

func (b *testBacklog) log(member memberID, key string, version uint64) {
	q := b.queues[member]
	q.through++
	q.entries = append(q.entries, entry{sequence: q.through, version: version, key: key, due: b.now.Add(holdTime)})
}

// mustProduce advances the clock and produces a group, in which a read returns version 1 and includes only that version.
// The read of the key "bad" fails. want has the keys of the events, and the positions.
func (b *testBacklog) mustProduce(t *testing.T, after time.Duration, isAgreed bool, want string) {
	t.Helper()
	b.now = b.now.Add(after)
	changes, _, _ := b.selectChanges(b.now, 2)
	for _, c := range changes {
		if c.outcome = (outcome{event: &Event{Key: c.key}, version: 1, isAgreed: isAgreed}); c.key == "bad" {
			c.outcome = outcome{err: errUnreachable}
		}
		for i := range c.logged {
			c.logged[i].isIncluded = c.logged[i].version == 1
		}
	}
	var keys []string
	for _, e := range b.settle(&b.cursor, changes, b.now) {
		keys = append(keys, e.Key)
	}
	p := b.cursor.positions
	if got := fmt.Sprint(keys, p[0].sequence, p[1].sequence, p[2].sequence); got != want {
		t.Fatalf("got the events and positions %s, want %s", got, want)
	}
}

func TestAKeyIsHeldUntilAMajorityHasLoggedIt(t *testing.T) {
	b := newTestBacklog()
	b.log(0, "a", 1)
	b.log(0, "b", 1)
	b.mustProduce(t, 0, true, "[] 0 0 0")
	b.log(1, "b", 1)
	b.mustProduce(t, 0, true, "[b] 0 1 0")
	b.mustProduce(t, holdTime, true, "[a] 2 1 0")
}

func TestOnlyAnAgreedVersionIsSkipped(t *testing.T) {
	b := newTestBacklog()
	b.log(0, "k", 1)
	b.mustProduce(t, holdTime, false, "[k] 1 0 0")
	b.log(1, "k", 1)
	b.mustProduce(t, holdTime, true, "[k] 1 1 0")
	b.log(2, "k", 1)
	b.mustProduce(t, 0, true, "[] 1 1 1")
}

func TestAnEntryStaysUntilAnEventIncludesIt(t *testing.T) {
	b := newTestBacklog()
	b.log(0, "bad", 1)
	b.log(0, "good", 1)
	b.log(1, "newer", 2)
	b.mustProduce(t, holdTime, false, "[newer good] 0 0 0")
	if changes, canSkip, next := b.selectChanges(b.now, 2); len(changes) > 0 || canSkip || !next.Equal(b.now.Add(retryDelay)) {
		t.Fatalf("got %d changes, canSkip %t and the next attempt after %v, want only an attempt after retryDelay", len(changes), canSkip, next.Sub(b.now))
	}
	b.mustProduce(t, retryDelay, false, "[newer] 0 0 0")
	b.forgetSent()
	b.mustProduce(t, 0, false, "[good] 0 0 0")
}

func TestSentVersions(t *testing.T) {
	s := newSentVersions()
	s.record("replaced", 1, true)
	s.record("kept", 1, true)
	for i := range sentPerGeneration {
		s.record(fmt.Sprint(i), 1, true)
	}
	if s.record("replaced", 2, false); s.has("replaced", 1) || s.has("replaced", 2) || s.has("kept", 2) || !s.has("kept", 1) {
		t.Error("only the version of a key's last event may be remembered, and only if it was agreed")
	}
	for i := range 2 * sentPerGeneration {
		s.record(fmt.Sprint("more", i), 1, true)
	}
	if n := len(s.recent) + len(s.earlier); n > 2*sentPerGeneration {
		t.Errorf("%d versions are remembered, want at most %d", n, 2*sentPerGeneration)
	}
}

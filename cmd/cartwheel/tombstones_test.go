package main

import (
	"testing"
	"time"

	"cartwheel/client"
)

func TestTombstonesSayWhatIsNotKnown(t *testing.T) {
	now := time.Now()
	got := tombstonesText(&client.Tombstones{
		Keys: 12, Oldest: now.Add(-time.Hour), Waits: []string{"member n2 is away"},
		Members: []client.MemberTombstones{{Name: "n1", Counted: true, Records: 20, Reaped: 3, SetAside: 2}, {Name: "n2"}},
	}, now)
	const want = `tombstones: at least 12, the oldest is 1h0m0s old
not reaped yet: member n2 is away
n1 quarantined 2 keys that no other owner has; see set-aside/ in its data directory
MEMBER  TOMBSTONES  EXPIRING  REAPED
n1      20          0         3
n2      ?           ?         ?
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

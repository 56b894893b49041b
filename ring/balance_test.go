package ring

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// TestBalanceAndMovement checks the figures that operators rely on when they plan a ring: how
// evenly the data is spread, and how much data a change moves. "go test -v" prints the figures.
func TestBalanceAndMovement(t *testing.T) {
	step := longtest.Sample(7, 1)
	t.Run("equal members", func(t *testing.T) {
		worst := 0.0
		for members := 3; members <= 64; members += step {
			worst = max(worst, maxLoadRatio(t, testDocument("figures", 1024, 3, members)))
		}
		t.Logf("3 to 64 members: the fullest has at most %.3f times the mean", worst)
		if worst > 1.05 {
			t.Errorf("%.3f times the mean, not 1.05", worst)
		}
	})
	// Start at 8 members. In smaller rings with weights 1 to 3, the heaviest member's share is
	// nearly all partitions, so the matching overflows and a member gets up to 1.4 times its share.
	t.Run("weights", func(t *testing.T) {
		worst := 0.0
		for members := 8; members <= 64; members += 4 * step {
			d := testDocument("figures", 1024, 3, members)
			for i := range d.Members {
				d.Members[i].Weight = 1 + i%3
			}
			worst = max(worst, maxLoadRatio(t, d))
		}
		t.Logf("8 to 64 members of weight 1 to 3: the fullest has at most %.3f times its share", worst)
		if worst > 1.05 {
			t.Errorf("%.3f times its share, not 1.05", worst)
		}
	})
	t.Run("one member more or fewer", func(t *testing.T) {
		var more, fewer float64
		for members := 3; members < 32; members += step {
			small, large := mustNew(t, testDocument("figures", 1024, 3, members)), mustNew(t, testDocument("figures", 1024, 3, members+1))
			ideal := float64(1024*3) / float64(members+1)
			more = max(more, float64(countMoved(small, large))/ideal)
			fewer = max(fewer, float64(countMoved(large, small))/ideal)
		}
		t.Logf("3 to 32 members: one more moves at most %.3f times its share, one fewer %.3f times", more, fewer)
		if max(more, fewer) > 1.25 {
			t.Errorf("%.3f times its share, not 1.25", max(more, fewer))
		}
	})
	t.Run("a replacement", func(t *testing.T) {
		for _, members := range []int{3, 5, 12, 32} {
			d := testDocument("figures", 1024, 3, members)
			before := mustNew(t, d)
			d = d.canonicalCopy()
			gone := d.Members[0].UUID
			d.Members[0].UUID, d.Members[0].Tokens = uuidOf("newcomer", members), gone
			if count, share := countMoved(before, mustNew(t, d)), before.Replicas(0); count != share {
				t.Errorf("1 of %d members is replaced: %d replicas move, and it had %d", members, count, share)
			}
		}
	})
	t.Run("1000 members", func(t *testing.T) {
		d := testDocument("figures", longtest.Sample(1024, 4096), 3, 1000)
		for i := range d.Members {
			m, host := &d.Members[i], fmt.Sprintf("10.120.%d.%d", 100+i/100, 100+i%100)
			m.HTTP, m.Peer, m.Zone = host+":8098", host+":8099", fmt.Sprint("zone-", i%3)
		}
		data, err := d.Encode()
		if err != nil {
			t.Fatal(err)
		}
		changing, err := d.Begin(Change{Leave: []string{d.Members[0].UUID}}) // so that the ring has two placements
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		r := mustNew(t, changing)
		took := time.Since(start)
		most, mean := maxAndMeanLoad(r)
		t.Logf("1000 members, %d partitions: document %d KiB, computed with the next owners in %v, the fullest has %.3f times the mean",
			d.Partitions, len(data)>>10, took.Round(time.Millisecond), most/mean)
		if len(data) >= 300<<10 {
			t.Errorf("the document has %d bytes", len(data))
		}
	})
}

// maxLoadRatio returns the load of the fullest member, relative to its fair share.
func maxLoadRatio(t *testing.T, d Document) float64 {
	most, mean := maxAndMeanLoad(mustNew(t, d))
	return most / mean
}

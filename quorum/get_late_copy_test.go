package quorum

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// busyObject returns an object whose clock has dropped markers.
func busyObject(value string) vclock.Object {
	actors := vclock.NewActors(8)
	var r vclock.Record
	for range 20 {
		w := vclock.Write{TakeLocal: true, RequestID: vclock.NewRequestID(), Time: vclock.TimeOf(time.Now()), Value: []byte(value)}
		r = r.Put(w, actors)
	}
	return r.Object
}

func TestReadLetsTheOwnersDropALateCopy(t *testing.T) {
	for name, test := range map[string]struct {
		reader     int
		age        time.Duration
		replacedAt vclock.Time
		isReadOnly bool
		isPartial  bool

		want      string
		wantReads int32 // of the reader's own replica
	}{
		"at the owner with the copy": {age: time.Minute, replacedAt: 1, want: "last", wantReads: 3},
		"at the other owner":         {reader: 1, age: time.Minute, replacedAt: 1, want: "last", wantReads: 3},
		"a concurrent write":         {reader: 1, age: time.Minute, want: "last,old", wantReads: 2},
		"a write in flight":          {age: minLateCopyAge, replacedAt: 1, want: "last,old", wantReads: 1},
		"the repair fails":           {age: time.Minute, replacedAt: 1, isReadOnly: true, want: "last,old", wantReads: 2},
		"the read before a put":      {age: time.Minute, replacedAt: 1, isPartial: true, want: "last,old", wantReads: 1},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 2, 2, func(t *testing.T, c *testCluster) {
				late := vclock.Write{RequestID: vclock.NewRequestID(), Time: vclock.TimeOf(time.Now().Add(-test.age)), Value: []byte("old")}
				c.nodes[0].seed(testKey, vclock.Record{}.Put(late, vclock.NewActors(9)).Object)
				c.nodes[1].seed(testKey, busyObject("last"))
				c.nodes[1].store.replacedAt = test.replacedAt
				if test.isReadOnly {
					c.nodes[1].store.writeErr = refusedError(Failed)
				}

				reader := c.nodes[test.reader]
				request := GetRequest{Key: testKey, Options: strictOptions(2), Partial: test.isPartial}
				got, err := reader.coordinator.Get(t.Context(), request)
				if err != nil || joinValues(got.Object) != test.want {
					t.Errorf("the read has found %q with the error %v, want %q", joinValues(got.Object), err, test.want)
				}

				if reads := reader.links[test.reader].reads.Load(); reads > test.wantReads {
					t.Errorf("the replica was read %d times, want at most %d", reads, test.wantReads)
				}
			})
		})
	}
}

func TestFurtherReadsWaitOnlyBriefly(t *testing.T) {
	runCluster(t, 2, 2, func(t *testing.T, c *testCluster) {
		c.makeUnresponsive(c.nodes[1])
		coordinator := c.nodes[0].coordinator
		first := GetResult{Object: busyObject("last")}

		start := time.Now()
		request := GetRequest{Key: testKey, Options: strictOptions(2)}
		got := coordinator.readWithoutLateCopies(t.Context(), request, first, coordinator.peers.now()+time.Minute)
		if took := time.Since(start); took > 2*optionalReadTime || !got.Object.Equal(first.Object) {
			t.Errorf("the result is %q after %v", joinValues(got.Object), took)
		}
	})
}

func TestStaleHintCausesNoFurtherRead(t *testing.T) {
	old := vclock.Record{}.Put(vclock.Write{RequestID: vclock.NewRequestID(), Time: 1}, vclock.NewActors(9)).Object
	for _, isFallback := range []bool{false, true} {
		g := getCore{object: old, lateBefore: 2}
		g.noteLateCopies(&readReplica{isFallback: isFallback}, busyObject("last"))
		if g.mayHaveLateCopy == isFallback {
			t.Errorf("with isFallback=%t, mayHaveLateCopy is %t", isFallback, g.mayHaveLateCopy)
		}
	}
}

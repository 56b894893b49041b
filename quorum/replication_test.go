package quorum

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"cartwheel/ring"
)

// A write that is acknowledged in one stage must be found in its zone under every ring that another member can have.
func TestWritesAreFoundWhileNChanges(t *testing.T) {
	choices := []ring.Replication{{N: 2}, {N: 3}, {N: 5}, {N: 2, PerZone: true}, {N: 3, PerZone: true}}
	acknowledged := 0
	for seed := range uint64(700) {
		runZones(t, "aaaabbbb", func(t *testing.T, c *testCluster) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			copying := c.ring.Document()
			copying.Stage, copying.Replication, copying.NextReplication = ring.StageCopying, choices[rnd.IntN(5)], choices[rnd.IntN(5)]
			switching, _ := copying.Advance()
			final, _ := switching.Advance()
			versions := []ring.Document{copying, switching, final}
			written := rnd.IntN(3)
			read := max(written-1, rnd.IntN(3))
			o := Options{N: 3, R: LevelQuorum, W: LevelQuorum, NotFoundOK: true, Timeout: 10 * time.Second}
			writer, reader := c.nodes[rnd.IntN(4)], c.nodes[rnd.IntN(4)]
			c.setRing(versions[written])
			for range 3 {
				cut := rnd.IntN(8)
				for _, n := range c.nodes {
					n.links[cut].cut = n.index != cut
				}
			}
			if _, err := writer.put("v", o); err != nil {
				return
			}
			time.Sleep(time.Minute)
			c.setRing(versions[read])
			for _, n := range c.nodes { // The reader reaches only the nodes without the value.
				reader.links[n.index].cut = !n.object(testKey).Missing()
			}
			if got, err := reader.get(o); err == nil {
				t.Errorf("seed %d: a quorum lacks the value: %+v", seed, got.Receipt)
			}
			acknowledged++
		})
	}
	if acknowledged < 100 {
		t.Errorf("only %d values were acknowledged", acknowledged)
	}
}

func TestLevelsWithAnNPerZone(t *testing.T) {
	runZones(t, "aaaabbbb", func(t *testing.T, c *testCluster) {
		doc := c.ring.Document()
		doc.Replication = ring.Replication{N: 3, PerZone: true}
		c.setRing(doc)
		c.takeDown(c.nodes[4:]...)
		for level, isLocal := range map[Level]bool{1: true, 3: true, LevelQuorum: true, LevelLocalQuorum: true, LevelAll: false, LevelEachQuorum: false} {
			for _, via := range c.nodes[:4] {
				written, writeErr := via.put("v", zoneOptions(level))
				read, readErr := via.get(zoneOptions(level))
				if (writeErr == nil) != isLocal || (readErr == nil) != isLocal || written.Receipt.Local != isLocal || read.Receipt.Local != isLocal {
					t.Errorf("%v: the write has %+v and %v, and the read has %+v and %v", level, written.Receipt, writeErr, read.Receipt, readErr)
				}
			}
		}
		_, err := c.nodes[0].put("v", zoneOptions(4))
		if invalid, ok := errors.AsType[*LevelError](err); !ok || invalid.N != 3 {
			t.Errorf("w=4 has the error %v", err)
		}
	})
}

// With two owners in three zones, each_quorum is not available for the read after a pause.
func TestPausedNodeReadsIfAZoneHasNoOwner(t *testing.T) {
	runZones(t, "abc", func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		owners[1].seed(testKey, newObject(9, "later"))
		p := &putOp{request: PutRequest{Key: testKey, Options: zoneOptions(LevelLocalQuorum)}}
		p.c, p.request.N = owners[0].coordinator, 2
		if err := errors.Join(p.resolveRoute(), p.catchUp(t.Context())); err != nil || p.base.Missing() {
			t.Errorf("the node has not read the other owner; the error is %v", err)
		}
	})
}

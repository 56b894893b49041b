package replica

import (
	"testing"

	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A fallback node stores the hint for each owner separately from other hints and from its own
// objects. A read returns the merge of all hints.
func TestReplicaKeepsHints(t *testing.T) {
	runWithRealStore(t, storage.Fsync, func(t *testing.T, p *nodePair, r quorum.Replica) {
		key := findTarget(p.ring, 0, false)
		owners := p.view.Owners(key)
		if len(owners) != 2 || owners[0] == owners[1] {
			t.Fatalf("owners %v", owners)
		}
		first, second := fallbackTarget(key, owners[0]), fallbackTarget(key, owners[1])
		read := func(target quorum.Target, digest bool) quorum.ReadReply {
			done, wait := expectOneCall[quorum.ReadReply](t)
			q := quorum.Read{Target: target, Digest: digest, Budget: budget, Done: done}
			if r == quorum.Replica(p.local) {
				q.Owners = owners // a remote replica derives the owners from its ring
			}
			r.Read(q)
			return wait()
		}
		if got := read(first, false); got.Err != nil || !got.Missing {
			t.Errorf("nothing kept: %+v", got)
		}
		a, b := newObjectBy(1, "a"), newObjectBy(2, "b")
		both, _ := vclock.Merge(a, b)
		if w := p.merge(r, first, a); w.Err != nil || !w.Durable {
			t.Fatalf("%+v", w)
		}
		if got := read(second, false); got.Err != nil || !got.Object.Equal(a) {
			t.Errorf("reading for one owner must include the hint for another: %+v", got)
		}
		if w := p.merge(r, second, b); w.Err != nil {
			t.Fatal(w.Err)
		}
		if got := read(first, false); !got.Object.Equal(both) || got.Digest != both.Digest() {
			t.Errorf("%+v", got)
		}
		if got := read(first, true); got.Missing || got.Digest != both.Digest() || !got.Object.Missing() {
			t.Errorf("digest %+v", got)
		}
		for owner, want := range map[string]vclock.Object{owners[0]: a, owners[1]: b, "": {}} {
			k := storeKey(key)
			k.Hint = owner
			if o, err := p.local.store.Get(k); err != nil || !o.Equal(want) {
				t.Errorf("kept for %q: %+v, %v", owner, o, err)
			}
		}
	})
}

// A put that the node coordinates as a fallback is stored in the hint for the owner.
func TestMintAsFallbackStoresHint(t *testing.T) {
	var key storage.Key
	runWithPair(t, func(*testing.T) nodePairConfig {
		return nodePairConfig{store: fakeStore{put: func(p storage.Put) {
			key = p.Key
			p.Done(vclock.Object{}, nil)
		}}}
	}, func(t *testing.T, p *nodePair) {
		p.local.Mint(quorum.Mint{Target: fallbackTarget(p.target, "o"), Done: func(vclock.Object, quorum.WriteReply) {}})
		if key != (storage.Key{Partition: p.target.Partition, Name: p.target.Name, Hint: "o"}) {
			t.Errorf("%+v", key)
		}
	})
}

// A recovering partition refuses reads of the node's own objects, even if the recovery starts
// during the read. It still serves hints and accepts writes.
func TestRecoveringPartitionRefusesReads(t *testing.T) {
	for name, when := range map[string]int{"before": 0, "during": 1} {
		recovering, reads := false, 0
		runLocalAndRemote(t, func(t *testing.T) nodePairConfig {
			recovering, reads = when == 0, 0
			return nodePairConfig{
				isRecovering: func(uint16) bool { return recovering },
				store: fakeStore{
					get: func(storage.Key) (vclock.Object, error) {
						reads++
						recovering = true
						return newObjectBy(1, "a"), nil
					},
					merge: func(m storage.Merge) { m.Done(nil) },
				},
			}
		}, func(t *testing.T, p *nodePair, r quorum.Replica) {
			for range 2 {
				if err := p.read(r, p.target, false).Err; p.refusalReason(err) != quorum.Recovering {
					t.Errorf("%s: %v", name, err)
				}
			}
			if reads != when {
				t.Errorf("%s: %d reads of the store", name, reads)
			}
			if w := p.merge(r, p.target, newObjectBy(1, "a")); w.Err != nil {
				t.Error(w.Err)
			}
			key := findTarget(p.ring, 0, false)
			done, wait := expectOneCall[quorum.ReadReply](t)
			owners := p.view.Owners(key)
			r.Read(quorum.Read{Target: fallbackTarget(key, owners[0]), Owners: owners, Budget: budget, Done: done})
			if a := wait(); a.Err != nil || a.Missing {
				t.Errorf("%s: a hint: %+v", name, a)
			}
		})
	}
}

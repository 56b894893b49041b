package replica

import (
	"testing"

	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestDigestInMemorySparesTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		read           quorum.Read
		unsure, spared bool
	}{
		"a digest":             {read: quorum.Read{Digest: true}, spared: true},
		"the object":           {},
		"a hint":               {read: quorum.Read{Digest: true, Target: quorum.Target{For: "owner"}}},
		"was a write done?":    {read: quorum.Read{Digest: true, Did: vclock.RequestID{1}}},
		"a partition in doubt": {read: quorum.Read{Digest: true}, unsure: true},
	} {
		l := NewLocal(fakeStore{
			digest: 7,
			get:    func(storage.Key) (vclock.Object, error) { return vclock.Object{}, nil },
			did:    func(storage.Key, vclock.RequestID, vclock.Object) bool { return false },
		}, true, func(uint16) bool { return c.unsure })
		var got quorum.ReadReply
		c.read.Done = func(r quorum.ReadReply) { got = r }
		l.Read(c.read)
		l.Close()
		if (got.Digest == 7) != c.spared {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Between the question whether the partition is in doubt and the look into the memory, another reader finds a damaged block.
// That reader leaves an older version in the memory, perhaps one that was reaped.
func TestMemoryIsNoVoteAfterDamage(t *testing.T) {
	older := vclock.Record{}.Put(vclock.Write{Value: []byte("older")}, vclock.NewActors(1)).Object
	for _, digest := range []bool{false, true} {
		damaged := false
		l := NewLocal(fakeStore{
			digest: older.Digest(),
			cached: func(storage.Key) (vclock.Object, bool) { return older, true },
		}, true, func(uint16) bool {
			defer func() { damaged = true }()
			return damaged
		})
		var got quorum.ReadReply
		l.Read(quorum.Read{Digest: digest, Done: func(r quorum.ReadReply) { got = r }})
		l.Close()
		if reasonOf(got.Err) != quorum.Recovering {
			t.Errorf("digest %v: %+v", digest, got)
		}
	}
}

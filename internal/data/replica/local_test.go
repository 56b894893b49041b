package replica

import (
	"strings"
	"testing"

	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestCachedDigestAvoidsDiskRead(t *testing.T) {
	for name, c := range map[string]struct {
		read               quorum.Read
		recovering, cached bool
	}{
		"a digest":                         {read: quorum.Read{Digest: true}, cached: true},
		"the object":                       {},
		"a hint":                           {read: quorum.Read{Digest: true, Target: quorum.Target{For: "owner"}}},
		"asks whether a write was applied": {read: quorum.Read{Digest: true, Did: vclock.RequestID{1}}},
		"a recovering partition":           {read: quorum.Read{Digest: true}, recovering: true},
	} {
		l := NewLocal(fakeStore{
			digest:  7,
			get:     func(storage.Key) (vclock.Object, error) { return vclock.Object{}, nil },
			applied: func(storage.Key, vclock.RequestID, vclock.Object) bool { return false },
		}, true, func(uint16) bool { return c.recovering })
		var got quorum.ReadReply
		c.read.Done = func(r quorum.ReadReply) { got = r }
		l.Read(c.read)
		l.Close()
		if (got.Digest == 7) != c.cached {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Another reader finds a corrupt block between this read's first call of isUnavailable and its cache
// lookup. That reader leaves an older version in the cache, perhaps one that was already reaped, so
// the read must be refused.
func TestCachedReadIsRefusedAfterCorruption(t *testing.T) {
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

func TestOnlyTheObjectLimitMentionsSiblings(t *testing.T) {
	for limit, want := range map[int64]bool{8_000_000: false, 16 << 20: true} {
		err := toRefusedError(&storage.TooLargeError{Size: limit + 1, Limit: limit})
		if reasonOf(err) != quorum.TooLarge || strings.Contains(err.Error(), "siblings") != want {
			t.Errorf("the limit %d gives %v", limit, err)
		}
	}
}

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

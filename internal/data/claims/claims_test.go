package claims

import (
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestHistoryOf(t *testing.T) {
	now := time.UnixMilli(1e12)
	own := vclock.RequestID{1}
	claim := func(age time.Duration) vclock.Sibling {
		at := now.Add(-age)
		return vclock.Sibling{RequestID: vclock.RequestID{2}, Time: vclock.TimeOf(at), Expiry: at.Add(Period).UnixMilli()}
	}
	since := func(age time.Duration) History {
		return History{Since: now.Add(-age - vclock.ClientClockMargin).UnixMilli()}
	}

	ownClaim, mark, expiredMark, released := claim(0), claim(time.Minute), claim(Period), claim(time.Hour)
	ownClaim.RequestID, released.Deleted = own, true
	mark.Value, expiredMark.Value = []byte{byte(OnMajority)}, []byte{byte(OnMajority)}
	weakMark := claim(time.Second)
	weakMark.Value = []byte{byte(OnMinority)}

	for name, test := range map[string]struct {
		siblings []vclock.Sibling
		want     History
	}{
		"no claim":                  {},
		"only the own claim":        {siblings: []vclock.Sibling{ownClaim}},
		"a released claim":          {siblings: []vclock.Sibling{released, ownClaim}},
		"expired siblings":          {siblings: []vclock.Sibling{claim(Period), expiredMark}},
		"a claim before its expiry": {[]vclock.Sibling{claim(Period - time.Millisecond)}, since(Period - time.Millisecond)},
		"the earliest claim counts": {[]vclock.Sibling{claim(time.Minute), claim(time.Hour), claim(time.Second)}, since(time.Hour)},
		"a mark beside a claim":     {[]vclock.Sibling{claim(time.Hour), mark}, History{Since: longAgo, Mark: OnMajority, Anywhere: OnMinority}},
		"a minority and a claim":    {[]vclock.Sibling{weakMark, claim(time.Hour)}, History{Since: longAgo, Mark: OnMinority, Anywhere: OnMinority}},
		"a majority counts more":    {[]vclock.Sibling{weakMark, mark, weakMark}, History{Since: longAgo, Mark: OnMajority, Anywhere: OnMinority}},
	} {
		if got := historyOf(vclock.Object{Siblings: test.siblings}, own, wholeCluster, now); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

// All releases must find the claims under the same name.
func TestNameOfAClaim(t *testing.T) {
	w := Write{Key: ring.Key{Bucket: "b", Key: "k\x07"}, Hash: [16]byte([]byte("0123456789abcdef"))}
	lastByte := func(name string) uint16 { return uint16(name[len(name)-1]) }

	name := w.claimKey(lastByte).Name()
	if name != "\x04/ids\x02v10123456789abcdef\x07" || !IsClaim(name) || IsClaim(ring.Key{Bucket: "v1", Key: "k"}.Name()) {
		t.Errorf("the name is %q", name)
	}
}

func TestOptionsFor(t *testing.T) {
	const majority, local, each = quorum.LevelQuorum, quorum.LevelLocalQuorum, quorum.LevelEachQuorum
	for _, test := range []struct {
		write               quorum.Options
		isPerZone           bool
		want                quorum.Level
		isSloppy, wantsZone bool
	}{
		{write: quorum.Options{W: 2, Sloppy: true}, want: majority},
		{write: quorum.Options{W: quorum.LevelAll}, want: majority},
		{write: quorum.Options{W: 1, Sloppy: true}, want: 1, isSloppy: true},
		{write: quorum.Options{W: local}, want: majority, wantsZone: true},
		{write: quorum.Options{W: 2, PreferLocal: true}, want: majority, wantsZone: true},
		{write: quorum.Options{W: each}, want: majority},
		{write: quorum.Options{W: each}, isPerZone: true, want: each},
		{write: quorum.Options{W: majority}, isPerZone: true, want: majority},
	} {
		test.write.Timeout = time.Second
		want := quorum.Options{N: 3, R: test.want, W: test.want, NotFoundOK: true, Sloppy: test.isSloppy, PreferLocal: test.wantsZone, Timeout: time.Second}
		if got := optionsFor(test.write, 3, test.isPerZone); got != want {
			t.Errorf("the claim for %+v has %+v", test.write, got)
		}
	}
}

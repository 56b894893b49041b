package sim

import (
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestZoneCheck(t *testing.T) {
	local := func(zone string) zoneQuorum {
		return zoneQuorum{level: quorum.LevelLocalQuorum, zone: zone, isStrict: true}
	}
	each, global := zoneQuorum{level: quorum.LevelEachQuorum, zone: "a", isStrict: true}, zoneQuorum{level: quorum.LevelQuorum, zone: "a", isStrict: true}
	sloppy := zoneQuorum{level: quorum.LevelLocalQuorum, zone: "a"}
	for name, c := range map[string]struct {
		write, read zoneQuorum
		losses      []loss
		mustSee     bool
	}{
		"the same zone":             {local("a"), local("a"), nil, true},
		"another zone":              {local("a"), local("b"), nil, false},
		"an uncertain zone":         {local(""), local(""), nil, false},
		"a sloppy write":            {sloppy, local("a"), nil, false},
		"a sloppy read":             {each, sloppy, nil, false},
		"a write to each zone":      {each, local("b"), nil, true},
		"a read of each zone":       {local("b"), each, nil, true},
		"a global write":            {global, local("a"), nil, false},
		"two global quorums":        {global, global, nil, true},
		"a wiped store":             {local("a"), local("a"), []loss{{at: atSecond(4), noticed: true}}, true},
		"a wipe during the write":   {local("a"), local("a"), []loss{{at: atSecond(2), noticed: true}}, false},
		"an unnoticed old snapshot": {local("a"), local("a"), []loss{{at: atSecond(4)}}, false},
	} {
		// The read misses the write, and the receipts would excuse both that and the loss of the write.
		s := newScript().write('a', 1, 3, ownerReceipt(1)).read(5, 6, ownerReceipt(1), false)
		s.h.writes[testID('a')].asked, s.h.reads[0].asked, s.h.losses = &c.write, &c.read, c.losses
		kept := vclock.Object{Siblings: []vclock.Sibling{{RequestID: testID('a')}}}
		stale, _ := s.h.Check(map[ring.Key]vclock.Object{s.key: kept})
		if len(stale) > 0 != c.mustSee {
			t.Errorf("%s: the violations are %q", name, stale)
		}
		if all, _ := s.h.Check(nil); len(all) != len(stale)+1 {
			t.Errorf("%s: after the loss of the write, the violations are %q", name, all)
		}
	}
}

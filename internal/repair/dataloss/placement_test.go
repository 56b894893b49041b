package dataloss

import (
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

func TestOnlyCopiesThatCouldFormAQuorumAreARisk(t *testing.T) {
	d := documentOf(5)
	d.Partitions = 1
	r := ringOf(t, d)
	at := func(place int, scope Scope) Copies {
		name := r.Members()[r.Preference(0)[place]].Name
		return Copies{name, name, scope}
	}
	records, hints := Scope{Partitions: []uint16{0}}, Scope{Hints: true}
	oneOwner := bucket(3, func(b *props.Properties) { b.PW = 1 })

	for name, c := range map[string]struct {
		bucket props.Properties
		lost   []Copies
		want   Severity
	}{
		"an owner and a hint":            {oneOwner, []Copies{at(0, records), at(3, hints)}, Possible},
		"two hints with pw=1":            {oneOwner, []Copies{at(3, hints), at(4, hints)}, None},
		"the hints of an owner":          {bucket(3), []Copies{at(0, records), at(1, hints)}, None},
		"the records of a fallback node": {bucket(3), []Copies{at(0, records), at(3, records)}, None},
	} {
		if got := Assess(r, []props.Properties{c.bucket}, nil, c.lost); got.Severity != c.want {
			t.Errorf("%s: %+v, want severity %d", name, got, c.want)
		}
	}
}

// twoZones has n1 to n3 in the east, and n4 to n6 in the west.
func twoZones(n ring.Replication) ring.Document {
	d := documentOf(6)
	d.Replication = n
	for i := range d.Members {
		d.Members[i].Zone = []string{"east", "west"}[i/3]
	}
	return d
}

func TestRiskIsFoundInEveryPlacementAndBucket(t *testing.T) {
	left, leaving := documentOf(3), documentOf(2)
	left.Members[0].Status = ring.StatusLeft
	leaving.Partitions, leaving.Stage = 1, ring.StageSwitching
	leaving.Members[0].Status = ring.StatusLeaving

	perZone := ring.Replication{N: 3, PerZone: true}
	copying := twoZones(ring.Replication{N: 3})
	copying.Stage, copying.NextReplication = ring.StageCopying, perZone
	switching := copying
	switching.Stage = ring.StageSwitching

	oneCopy := bucket(3, func(b *props.Properties) { b.W = 1 })
	local := bucket(3, func(b *props.Properties) { b.W = props.LocalMajority })
	consistent := bucket(3, func(b *props.Properties) { b.Consistent, b.SloppyQuorum = true, false })
	for name, c := range map[string]struct {
		document ring.Document
		buckets  []props.Properties
		lost     string
		want     Severity
	}{
		"the first member has left":         {left, []props.Properties{oneCopy}, "n1", Possible},
		"the previous and the next owner":   {leaving, []props.Properties{bucket(1)}, "n1 n2", Certain},
		"a consistent majority":             {twoZones(perZone), []props.Properties{consistent}, "n1 n2 n4 n5", Possible},
		"a local bucket before another one": {twoZones(ring.Replication{N: 3}), []props.Properties{local, bucket(3)}, "n1", Possible},
		"only the previous placement":       {copying, []props.Properties{local}, "n1", Possible},
		"neither placement, copying":        {copying, []props.Properties{bucket(3)}, "n1", None},
		"neither placement, switching":      {switching, []props.Properties{bucket(3)}, "n1", None},
	} {
		lost := allDataOf(c.lost)
		a := newAssessment(ringOf(t, c.document), nil, lost)
		if c.document.Stage == ring.StageNone {
			a.removing = []string{lost[0].Member}
		}
		if got := a.assess(c.buckets); got.Severity != c.want {
			t.Errorf("%s: %+v, want severity %d", name, got, c.want)
		}
	}
}

func TestFormerMemberCountsAsAFallbackNodeOfEveryZone(t *testing.T) {
	r := ringOf(t, twoZones(ring.Replication{N: 2, PerZone: true}))
	oneOwner := bucket(3, func(b *props.Properties) { b.PW = 1 })
	hints := []Copies{{"n9", "n9", Scope{Hints: true}}}
	for _, member := range []string{"n1", "n4"} {
		if got := Assess(r, []props.Properties{oneOwner}, hints, allDataOf(member)); got.Severity != Possible {
			t.Errorf("the loss of %s has the risk %+v", member, got)
		}
	}
}

package objects

import (
	"testing"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/quorum"
)

func TestDefaultsFollowZonedLevels(t *testing.T) {
	const local, each, majority, all = quorum.LevelLocalQuorum, quorum.LevelEachQuorum, quorum.LevelQuorum, quorum.LevelAll
	for q, l := range map[props.Quorum]quorum.Level{props.LocalMajority: local, props.EachMajority: each, props.Majority: majority, props.All: all} {
		if toLevel(q) != l {
			t.Errorf("the quorum %d is not the level %v", q, l)
		}
	}
	type levels struct{ r, w, dw quorum.Level } // a bucket's dw is 0 if it is unset
	plain := levels{majority, majority, 0}
	for _, test := range []struct {
		action       keyops.Action
		query        string
		bucket, want levels
	}{
		{keyops.Put, "w=local_quorum", plain, levels{local, local, local}},
		{keyops.Put, "w=local_quorum&r=all", plain, levels{all, local, local}},
		{keyops.Put, "dw=local_quorum", plain, levels{local, majority, local}},
		{keyops.Put, "w=local_quorum", levels{each, each, each}, levels{local, local, local}},
		{keyops.Put, "w=all", levels{majority, local, local}, levels{majority, all, all}},
		{keyops.Put, "dw=quorum", levels{majority, local, 0}, levels{majority, majority, majority}},
		{keyops.Get, "", levels{majority, local, 0}, levels{majority, local, local}},
		{keyops.Get, "consistency=quorum", levels{local, each, 0}, levels{local, each, each}},
		{keyops.Put, "consistency=quorum", levels{majority, local, 0}, levels{majority, majority, majority}},
		{keyops.Put, "consistency=quorum&w=quorum", levels{local, local, 0}, levels{local, majority, majority}},
		{keyops.Delete, "", levels{majority, local, 0}, levels{local, local, local}},
		{keyops.Delete, "rw=quorum", levels{local, local, local}, levels{majority, majority, majority}},
	} {
		q := &Request{group: &Group{}}
		q.Action = test.action
		q.params, _ = parseParams(test.query)
		b := test.bucket
		q.Bucket = props.Properties{NVal: 6, R: fromLevel(b.r), W: fromLevel(b.w), DW: props.Majority, RW: props.Majority, DWFollowsW: b.dw == 0}
		if b.dw != 0 {
			q.Bucket.DW = fromLevel(b.dw)
		}
		q.applyParams()
		if got := (levels{q.Options.R, q.Options.W, q.Options.DW}); got != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
	if o := StrictDeleteOptions(props.Properties{NVal: 6, R: props.LocalMajority, W: props.LocalMajority}, 0); o.R != each || o.WritesLocally() {
		t.Errorf("a drop would miss the values of other zones: %+v", o)
	}
}

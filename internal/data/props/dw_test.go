package props

import (
	"encoding/json"
	"errors"
	"testing"
)

func TestEffectiveDW(t *testing.T) {
	for _, c := range []struct {
		props   string
		w, want Quorum
	}{
		{`{}`, 0, 1},
		{`{}`, 1, 1},
		{`{}`, 2, Majority},
		{`{}`, 3, Majority},
		{`{}`, Majority, Majority},
		{`{}`, All, Majority},
		{`{"n_val":5}`, 2, 2},
		{`{"n_val":5}`, 4, Majority},
		{`{"dw":"quorum"}`, 1, Majority},
		{`{"dw":"default"}`, 1, 1},
		{`{"dw":3}`, 1, 3},
		{`{"dw":0}`, All, 1},
	} {
		table, _ := newTable(t, "n1")
		apply(t, table, "b", `{"props":`+c.props+`}`)
		if got := table.Set().Bucket("", "b").EffectiveDW(c.w); got != c.want {
			t.Errorf("properties %s, w=%d: dw is %d, want %d", c.props, c.w, got, c.want)
		}
	}
}

func TestExplicitDWIsInherited(t *testing.T) {
	table, _ := newTable(t, "n1")
	change, err := ParseTypeChange("t", []byte(`{"props":{"dw":"quorum"}}`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := table.Apply(change); err != nil {
		t.Fatal(err)
	}
	set := table.Set()
	if dw, flag := set.Bucket("t", "b").EffectiveDW(1), string(set.JSON("t", "b")[dwFollowsWName]); dw != Majority || flag != "false" {
		t.Errorf("dw is %d and dw_follows_w is %s, want a majority and false", dw, flag)
	}
}

// Clients read all properties, edit some, and write them all back, possibly twice or to another bucket.
func TestDWSurvivesRoundTrip(t *testing.T) {
	for _, c := range []struct {
		before, edit string
		want         Quorum // the dw of a write with w=1
	}{
		{`{}`, `{}`, 1},
		{`{}`, `{"w":1}`, 1},
		{`{"w":1}`, `{}`, 1},
		{`{}`, `{"dw":3}`, 3},
		{`{}`, `{"dw_follows_w":false}`, Majority},
		{`{"dw":"quorum"}`, `{"w":1}`, Majority},
	} {
		table, _ := newTable(t, "n1")
		apply(t, table, "b", `{"props":`+c.before+`}`)
		shown := table.Set().JSON("", "b")
		if err := json.Unmarshal([]byte(c.edit), &shown); err != nil {
			t.Fatal(err)
		}
		for _, bucket := range []string{"b", "b", "copy"} {
			apply(t, table, bucket, string(mustMarshal(map[string]any{"props": shown})))
			if got := table.Set().Bucket("", bucket).EffectiveDW(1); got != c.want {
				t.Errorf("%s edited with %s and written to %s: dw is %d, want %d", c.before, c.edit, bucket, got, c.want)
			}
		}
	}
}

func TestDWFollowsWCannotBeSetAlone(t *testing.T) {
	for body, want := range map[string]string{`{"dw_follows_w":false}`: notSettable, `{"dw":1,"dw_follows_w":"x"}`: notBoolean} {
		_, err := ParseChange("", "b", []byte(`{"props":`+body+`}`))
		if invalid, ok := errors.AsType[*InvalidError](err); !ok || invalid.Messages[dwFollowsWName] != want {
			t.Errorf("%s: got %v, want %s", body, err, want)
		}
	}
}

// An older node stores dw_follows_w as an unknown property. That must not unset an explicit dw, in a restore either.
func TestStoredDWFollowsWIsIgnored(t *testing.T) {
	at := stamp{1, "old"}
	document := encodeDocument([][]byte{encodeBucket(newKey("", "b"), state{props: map[string]register{
		dwName: {at, []byte(`"quorum"`)}, dwFollowsWName: {at, []byte("true")}}})})
	merged, _ := newTable(t, "n1")
	merge(t, merged, document)
	restored, _ := newTable(t, "n2")
	changes, _, err := restored.Set().Lacking(document, "", "", true)
	if err != nil || len(changes) != 1 {
		t.Fatal(changes, err)
	}
	if _, err := restored.Apply(changes[0]); err != nil {
		t.Fatal(err)
	}
	for name, table := range map[string]*Table{"merged": merged, "restored": restored} {
		if table.Set().Bucket("", "b").DWFollowsW {
			t.Errorf("%s: the explicit dw was lost", name)
		}
	}
}

// An unset dw is shown as "quorum" too, but it is weaker than the explicit dw=quorum of the backup.
func TestRestoreReportsExplicitDW(t *testing.T) {
	saved, _ := newTable(t, "n1")
	apply(t, saved, "b", `{"props":{"w":1,"dw":"quorum"}}`)
	for present, want := range map[string]int{`{"w":1}`: 1, `{"w":1,"dw":"quorum"}`: 0} {
		table, _ := newTable(t, "n2")
		apply(t, table, "b", `{"props":`+present+`}`)
		if _, kept, err := table.Set().Lacking(saved.Set().Encode(), "", "", true); err != nil || len(kept.Messages) != want || kept.KeepsOthers != (want > 0) {
			t.Errorf("restore over %s: got the notes %q and the error %v, want %d notes", present, kept.Messages, err, want)
		}
	}
}

// An older node keeps showing a dw_follows_w that it has stored, also after dw was set. A client that reads all properties
// from that node and writes them to this one must not unset dw.
func TestOutdatedDWFollowsWDoesNotUnsetDW(t *testing.T) {
	for _, storedIn := range []bucketKey{newKey("t", "b"), typeKey("t")} {
		table, _ := newTable(t, "n1")
		at := stamp{1, "old"}
		merge(t, table, encodeDocument([][]byte{encodeBucket(storedIn, state{props: map[string]register{dwFollowsWName: {at, []byte("true")}}})}))
		for _, step := range []struct {
			props   string
			follows bool
		}{
			{`{"dw":"quorum","dw_follows_w":true}`, true},
			{`{"dw":"quorum"}`, false},
			{`{"dw":"quorum","dw_follows_w":true}`, false},
			{`{"dw":"default"}`, true},
		} {
			change, err := ParseChange("t", "b", []byte(`{"props":`+step.props+`}`))
			if err == nil {
				_, err = table.Apply(change)
			}
			if got := table.Set().Bucket("t", "b").DWFollowsW; err != nil || got != step.follows {
				t.Errorf("flag stored in %v, after %s: dw follows w is %v, error %v", storedIn, step.props, got, err)
			}
		}
	}
}

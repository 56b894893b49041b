package vclock

import "testing"

// The process has retired run 1, and has allocated three actors of run 2.
func TestOnlyAForgottenDotOfThisProcessProvesARollback(t *testing.T) {
	ids := NewActors(1)
	ids.Renew(2)
	ids.allocate()
	own := ids.allocate()
	ids.allocate()
	r := Record{Actor: own, Object: Object{Clock: Clock{{actor(1), 5}, {own, 5}}}}

	for name, tc := range map[string]struct {
		clock       Clock
		back, known bool
	}{
		"the record's own clock":          {r.Object.Clock, false, false},
		"another node's dot":              {Clock{{Actor{9, 9}, 1}}, false, false},
		"an older actor of this run":      {Clock{{Actor{2, 1}, 1}}, false, false},
		"the latest actor of this run":    {Clock{{ids.Last(), 1}}, false, false},
		"a marker that hashes to the run": {Clock{{Actor{2, markEpoch}, 1}}, false, false},
		"a later dot of the own actor":    {Clock{{own, 6}}, true, false},
		"an actor that is not allocated":  {Clock{{Actor{2, 4}, 1}}, true, false},
		"a later dot of the retired run":  {Clock{{actor(1), 6}}, true, true},
		"a second rollback":               {Clock{{actor(1), 6}, {own, 6}}, true, false},
	} {
		if back, known := r.SetBack(Object{Clock: tc.clock}, ids); back != tc.back || known != tc.known {
			t.Errorf("%s: back=%t and known=%t, want %t and %t", name, back, known, tc.back, tc.known)
		}
	}
}

// The write after the rollback gets a dot that the other replica has already seen and replaced.
func TestWriteAfterARollbackSurvivesUnderANewDot(t *testing.T) {
	first := Write{RequestID: RequestID{1}, Time: 7, Expiry: 99, ContentType: "a/b", Meta: []Pair{{"n", "v"}}, Value: []byte("new")}

	for name, tc := range map[string]struct {
		write Write
		id    RequestID
	}{
		"a first attempt": {first, first.RequestID},
		"a retry":         {first.Repeated(), RequestID{}},
		"a delete":        {Write{Deleted: true}, RequestID{}},
	} {
		other := lwwHistory(NewActors(1), 1, "ab")[1].Object
		ids := NewActors(1)
		r := Record{}.Put(tc.write, ids)
		replicated := merged(other, r.Object)

		ids.Renew(2)
		got := merged(replicated, r.MergeAfterSetBack(other, ids).Object)

		want := r.Object.Siblings[0]
		want.Dot = Dot{actor(2), 1}
		want.RequestID = tc.id
		if len(got.Siblings) != 2 || !got.Siblings[1].equal(&want) {
			t.Errorf("%s: the other replica has %+v, want its own value and %+v", name, got.Siblings, want)
		}
	}
}

func TestRollbackRewritesNoOtherValue(t *testing.T) {
	ids := NewActors(1)
	foreign := lwwHistory(NewActors(5), 1, "ab")
	r := put(Record{Object: foreign[0].Object}, ids, nil, "own")

	ids.Renew(2)
	if got := values(r.MergeAfterSetBack(foreign[1].Object, ids).Object); got != "own,b" {
		t.Errorf("got %q, want own,b", got)
	}
}

func TestSiblingsWithOneDotAndAnyDifferenceAreBothKept(t *testing.T) {
	original := Record{}.Put(Write{}, NewActors(1)).Object

	for name, w := range map[string]Write{
		"request id":   {RequestID: RequestID{1}},
		"time":         {Time: 1},
		"expiry":       {Expiry: 1},
		"tombstone":    {Deleted: true},
		"content type": {ContentType: "a/b"},
		"metadata":     {Meta: []Pair{{"n", "v"}}},
		"value":        {Value: []byte("v")},
	} {
		other := Record{}.Put(w, NewActors(1)).Object
		if original.Equal(other) {
			t.Errorf("%s: the objects count as equal", name)
		}

		if m, changed := Merge(original, other); !changed || m.Conflicts() != 1 {
			t.Errorf("%s: the merge is %+v, and changed is %t", name, m, changed)
		}
	}
}

func TestEveryRetiredRunIsRemembered(t *testing.T) {
	ids := NewActors(1)
	ids.Renew(2)
	ids.Renew(3)

	if back, known := (Record{}).SetBack(Object{Clock: Clock{{actor(1), 1}}}, ids); !back || !known {
		t.Errorf("a dot of the first run gives back=%t and known=%t", back, known)
	}
}

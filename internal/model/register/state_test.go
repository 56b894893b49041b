package register

import (
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"cartwheel/vclock"
)

// sampleState has a table with every flag, and entries that have left it.
func sampleState() State {
	return State{
		Ballot: StartOfRound(2) + 3, Version: 300, changedAt: 9,
		Value: &Value{ContentType: "t", Meta: []vclock.Pair{{Name: stateMetaName, Value: "a user's"}}, Body: []byte("v"), Expiry: 8, Time: 9},
		table: table{leftVersion: 4, leftStamp: 6, leftRetryStamp: 5, entries: []tableEntry{
			{id: 1, checksum: 2, outcome: Applied, lasting: true, version: 300, stamp: 10},
			{id: 3, checksum: 4, outcome: Refused, condition: MaxConditions - 1, retry: true, stamp: 7},
		}},
	}
}

// The header is stored and replicated, so its bytes must never change. The same holds for the hashes in it.
func TestStoredFormat(t *testing.T) {
	const want = "01" + "ac02" + "040605" + "02" +
		"0000000000000001" + "00000002" + "11" + "d804" + "14" +
		"0000000000000003" + "00000004" + "ea" + "d704" + "05"
	s := sampleState()
	o := s.Object()
	if got := o.Siblings[0].Meta[1]; got.Name != "cartwheel:register" || hex.EncodeToString([]byte(got.Value)) != want {
		t.Errorf("the header has changed:\n got %s %x\nwant %s", got.Name, got.Value, want)
	}
	if want := (vclock.Clock{{Actor: vclock.Actor{Run: 1, Epoch: 1 << 49}, Counter: 2<<20 | 3}}); !slices.Equal(o.Clock, want) {
		t.Errorf("the clock is %v, want %v", o.Clock, want)
	}
	r := Request{Kind: Put, Value: *s.Value, Conditions: []Condition{{Negated: true, Versions: []uint64{7}}}}
	if id, sum := hashID(vclock.RequestID{}), r.checksum(); id != 0x374708fff7719dd5 || sum != 0x338c1268 {
		t.Errorf("the hash of an id is %#x, and the checksum of a request is %#x", id, sum)
	}
}

func TestStateSurvivesTheCodec(t *testing.T) {
	tombstone := sampleState()
	tombstone.Value = nil
	for _, s := range []State{sampleState(), tombstone} {
		o, err := vclock.DecodeObject(s.Object().Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := StateOf(o); err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("StateOf returns %+v (%v), want %+v", got, err, s)
		}
		if got, want := KeepUntil(o), 10+idempotencyKeyLife.Milliseconds(); got != want {
			t.Errorf("KeepUntil returns %d, want %d", got, want)
		}
		s.table = table{}
		if got, err := ValueOf(o); err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("ValueOf returns %+v (%v), want %+v", got, err, s)
		}
	}
	for _, o := range []vclock.Object{{}, Placeholder()} {
		if got, err := StateOf(o); err != nil || !reflect.DeepEqual(got, State{}) {
			t.Errorf("the state of %v is %+v (%v)", o, got, err)
		}
	}
}

// withHeader returns the object of sampleState with another header.
func withHeader(header []byte) vclock.Object {
	o := new(sampleState()).Object()
	o.Siblings[0].Meta[1].Value = string(header)
	return o
}

func TestMalformedStates(t *testing.T) {
	header := new(sampleState()).encodeHeader()
	changed := func(change func(*State)) vclock.Object {
		s := sampleState()
		change(&s)
		return s.Object()
	}
	bare := withHeader(nil)
	bare.Siblings[0].Meta = nil
	objects := []vclock.Object{
		vclock.Record{}.Put(vclock.Write{}, vclock.NewActors(1)).Object,
		vclock.Record{}.Put(vclock.Write{Context: VersionClock(7)}, vclock.NewActors(1)).Object,
		bare,
		withHeader(append([]byte{formatHeader + 1}, header[1:]...)),
		withHeader(append(slices.Clone(header), 0)),
		changed(func(s *State) { s.Version = 0 }),
		changed(func(s *State) { s.Version = uint64(s.Ballot) + 1 }),
		changed(func(s *State) { s.table.entries[0].outcome = Forgotten }),
	}
	for n := range header {
		objects = append(objects, withHeader(header[:n]))
	}
	for i, o := range objects {
		if _, err := StateOf(o); !errors.Is(err, ErrMalformed) {
			t.Errorf("object %d has the error %v", i, err)
		}
	}
}

// Anti-entropy relies on the ordinary merge.
func TestMergeKeepsTheHigherBallot(t *testing.T) {
	live := sampleState()
	rising := []vclock.Object{{}, Placeholder(), new(State{Ballot: live.Ballot - 1}).Object(), live.Object(), new(State{Ballot: live.Ballot + 1}).Object()}
	for i, a := range rising {
		for j, b := range rising {
			if got, _ := (vclock.Record{Object: a}).Merge(b); !got.Object.Equal(rising[max(i, j)]) {
				t.Errorf("the merge of objects %d and %d is %v", i, j, got.Object)
			}
		}
	}
}

func TestVersionInAContext(t *testing.T) {
	for _, version := range []uint64{0, uint64(initialBallot), 1<<63 - 1} {
		if got, ok := VersionOfClock(VersionClock(version)); !ok || got != version {
			t.Errorf("the version %d has become %d (%t)", version, got, ok)
		}
	}
	ordinary := vclock.Clock{{Actor: vclock.Actor{Run: 2, Epoch: 1}, Counter: 1}}
	for _, c := range []vclock.Clock{ordinary, ordinary.Join(VersionClock(7))} {
		if _, ok := VersionOfClock(c); ok {
			t.Errorf("the clock %v counts as a version", c)
		}
	}
}

// Any header that decodes can be the base of a proposal, which decodes too.
func FuzzHeader(f *testing.F) {
	f.Add(new(sampleState()).encodeHeader())
	f.Fuzz(func(t *testing.T, header []byte) {
		s, err := StateOf(withHeader(header))
		if err != nil {
			return
		}
		if again, err := StateOf(s.Object()); err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v has become %+v (%v)", s, again, err)
		}
		next, _ := s.Next(s.Ballot, []*Request{{Kind: Delete, ID: vclock.RequestID{1}, Stamp: 20}}, time.UnixMilli(20))
		if _, err := StateOf(next.Object()); err != nil {
			t.Fatal(err)
		}
	})
}

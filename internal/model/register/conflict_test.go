package register

import (
	"reflect"
	"testing"
	"time"

	"cartwheel/vclock"
)

// proposeAt returns the state after one request in a new round, at the given second.
func proposeAt(base State, round uint64, second int64, r Request) State {
	now := time.Unix(1_800_000_000+second, 0)
	r.ID, r.Stamp = vclock.NewRequestID(), now.UnixMilli()
	next, _ := base.Next(StartOfRound(round), []*Request{&r}, now)
	return next
}

func putOf(body string) Request { return Request{Kind: Put, Value: Value{Body: []byte(body)}} }

func bodyOf(s *State) string {
	if s == nil {
		return "no winner"
	} else if s.Value == nil {
		return "deleted"
	}
	return string(s.Value.Body)
}

func TestFindWinner(t *testing.T) {
	base := proposeAt(State{}, 1, 0, putOf("first"))
	refused := Request{Kind: Put, Conditions: []Condition{{Negated: true}}, MayBeRepeated: true}
	for name, c := range map[string]struct {
		earlier, later Request
		want           string
	}{
		"two values":               {putOf("bert"), putOf("anna"), "anna"},
		"a delete, then a value":   {Request{Kind: Delete}, putOf("anna"), "anna"},
		"a value, then a delete":   {putOf("anna"), Request{Kind: Delete}, "deleted"},
		"a value, then a read":     {putOf("anna"), Request{Kind: Get}, "anna"},
		"two deletes":              {Request{Kind: Delete}, Request{Kind: Delete}, "no winner"},
		"two refusals of one lock": {refused, refused, "no winner"},
	} {
		a, b := proposeAt(base, 2, 1, c.earlier), proposeAt(base, 2, 2, c.later)
		for _, order := range [][]State{{a, b, base}, {base, b, a}} {
			var merged vclock.Object
			for _, s := range order {
				merged, _ = vclock.Merge(merged, s.Object())
			}
			if winner, err := FindWinner(merged); merged.Conflicts() != 1 || err != nil || bodyOf(winner) != c.want {
				t.Errorf("%s: got %s of %d conflicts (error: %v), want %s", name, bodyOf(winner), merged.Conflicts(), err, c.want)
			}
		}
	}
}

func TestResolve(t *testing.T) {
	base := proposeAt(State{}, 1, 0, putOf("first"))
	loser, winner, after := proposeAt(base, 2, 1, putOf("anna")), proposeAt(base, 2, 2, putOf("bert")), StartOfRound(9)
	for name, c := range map[string]struct {
		found State
		want  string // with a new version, or "" for no change
	}{
		"the loser":                    {loser, "bert"},
		"the winner":                   {winner, "bert"},
		"a read has chosen the loser":  {proposeAt(loser, 3, 3, Request{Kind: Get}), "anna"},
		"a later write":                {proposeAt(loser, 3, 3, putOf("carl")), ""},
		"the majority has neither one": {base, ""},
	} {
		got, last := c.found.Resolve(&winner, after)
		if c.want == "" && (last != after || !reflect.DeepEqual(got, c.found)) ||
			c.want != "" && (last != after+1 || got.Version != uint64(last) || bodyOf(&got) != c.want) {
			t.Errorf("%s: got %s in version %d after %v, want %q", name, bodyOf(&got), got.Version, last, c.want)
		}
	}
}

package register

import "testing"

// The key has the version 9. It has forgotten the writes up to the version 7 and the stamp 200, and
// the retries up to the stamp 100.
func TestAttemptThatMayHaveBeenAppliedIsNotEvaluatedAgain(t *testing.T) {
	state := State{Version: 9, Value: &Value{}, table: table{leftVersion: 7, leftStamp: 200, leftRetryStamp: 100}}
	ifNot := func(version uint64) Condition { return Condition{Negated: true, Versions: []uint64{version}} }
	retry := func(since int64, conditions ...Condition) Request {
		return Request{Stamp: 300, Since: since, MayBeRepeated: true, Conditions: conditions}
	}

	for name, test := range map[string]struct {
		request  Request
		want     Outcome
		minStamp int64 // lets the receiving node send the request again
	}{
		"an overtaken first attempt":     {Request{Stamp: 100}, Forgotten, 101},
		"a later first attempt":          {Request{Stamp: 101}, Applied, 0},
		"a forgotten proposal":           {Request{Stamp: 200, Proposed: true}, Forgotten, 0},
		"a later proposal":               {Request{Stamp: 201, Proposed: true}, Applied, 0},
		"a forgotten retry":              {retry(200), Forgotten, 0},
		"a later retry":                  {retry(201), Applied, 0},
		"an excluded version":            {retry(200, ifNot(8)), Forgotten, 0},
		"a remembered successor":         {retry(200, ifMatch(7)), Refused, 0},
		"a forgotten successor":          {retry(201, ifMatch(8, 9), ifMatch(6)), Forgotten, 0},
		"a refusal of any value":         {retry(201, ifMatch(), ifAbsent), Forgotten, 0},
		"a refusal of the current value": {retry(201, ifNot(9)), Forgotten, 0},
	} {
		test.request.Kind = Put
		if got, _ := state.evaluate(&test.request); got.Outcome != test.want || got.MinStamp != test.minStamp {
			t.Errorf("%s: the result is %+v, want the outcome %d and MinStamp %d", name, got, test.want, test.minStamp)
		}
	}
}

// The key has been reaped and written again, so its table has never forgotten anything.
func TestTableProvesNothingAboutRetryThatMayPredateReaping(t *testing.T) {
	state := State{Version: 9, Value: &Value{}}
	now := floorEpoch
	oldest := now.Add(-entryLife).UnixMilli() + 1

	for name, test := range map[string]struct {
		since      int64
		conditions []Condition
		want       Outcome
	}{
		"a recent retry":               {oldest, nil, Applied},
		"an old retry":                 {oldest - 1, nil, Forgotten},
		"a recent refusal":             {oldest, []Condition{ifMatch(7)}, Refused},
		"an old refusal":               {oldest - 1, []Condition{ifMatch(7)}, Forgotten},
		"a version that is still true": {1, []Condition{ifMatch(9)}, Applied},
	} {
		request := Request{Kind: Put, Stamp: now.UnixMilli(), Since: test.since, MayBeRepeated: true, Conditions: test.conditions}
		if got, _ := state.evaluate(&request); got.Outcome != test.want {
			t.Errorf("%s: the result is %+v, want the outcome %d", name, got, test.want)
		}
	}
}

func TestTableIsKeptForTheEntriesThatHaveLeftIt(t *testing.T) {
	displaced := table{entries: []tableEntry{{stamp: 100}}, leftStamp: 200}
	if got, want := displaced.lastExpiry(), 200+entryLife.Milliseconds(); got != want {
		t.Errorf("the table is kept until %d, want %d", got, want)
	}
}

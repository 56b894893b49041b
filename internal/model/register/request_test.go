package register

import (
	"reflect"
	"testing"
	"time"

	"cartwheel/vclock"
)

// testKey applies each batch of requests in a proposal of its own, and passes every state through the stored format.
type testKey struct {
	t         *testing.T
	state     State
	now       time.Time
	tableSize int
	lastID    uint16
}

func newTestKey(t *testing.T) *testKey { return &testKey{t: t, now: floorEpoch, tableSize: TableSize} }

// request returns a first attempt with a new id, a millisecond after the previous request.
func (k *testKey) request(kind Kind, conditions ...Condition) *Request {
	k.lastID, k.now = k.lastID+1, k.now.Add(time.Millisecond)
	id := vclock.RequestID{14: byte(k.lastID >> 8), 15: byte(k.lastID)}
	return &Request{Kind: kind, Value: Value{Body: id[14:]}, Conditions: conditions, ID: id, Stamp: k.now.UnixMilli()}
}

func retryOf(r *Request) *Request {
	retry := *r
	retry.Since, retry.MayBeRepeated = r.Stamp, true
	return &retry
}

func (k *testKey) apply(requests ...*Request) []Result {
	k.t.Helper()
	before := k.state.Object()
	next, results := k.state.next(max(k.state.Ballot, StartOfRound(1)), requests, k.now, k.tableSize)
	if next.Ballot <= k.state.Ballot || !k.state.Object().Equal(before) {
		k.t.Fatalf("the proposal %v does not follow %v, or has modified its base", next.Ballot, k.state.Ballot)
	}
	var err error
	if k.state, err = StateOf(next.Object()); err != nil {
		k.t.Fatal(err)
	}
	return results
}

func (k *testKey) want(r *Request, outcome Outcome) Result {
	k.t.Helper()
	result := k.apply(r)[0]
	if result.Outcome != outcome {
		k.t.Fatalf("the outcome is %d, want %d", result.Outcome, outcome)
	}
	return result
}

var ifAbsent = Condition{Negated: true}

func ifMatch(versions ...uint64) Condition { return Condition{Versions: versions} }

func TestConditions(t *testing.T) {
	for _, test := range []struct {
		Condition
		holds [3]bool // for no value, and for the versions 7 and 8
	}{
		{ifMatch(), [3]bool{false, true, true}},
		{ifMatch(7, 9), [3]bool{false, true, false}},
		{ifMatch(0), [3]bool{false, false, false}},
		{ifAbsent, [3]bool{true, false, false}},
		{Condition{Negated: true, Versions: []uint64{7}}, [3]bool{true, false, true}},
		{Condition{Negated: true, Versions: []uint64{0}}, [3]bool{true, true, true}},
	} {
		if got := [3]bool{test.holdsFor(0), test.holdsFor(7), test.holdsFor(8)}; got != test.holds {
			t.Errorf("%+v holds for %v, want %v", test.Condition, got, test.holds)
		}
	}
}

func TestBatchIsAppliedInOrder(t *testing.T) {
	k, v := newTestKey(t), uint64(initialBallot)
	create := k.request(Put, ifAbsent)
	got := k.apply(
		k.request(Delete), create, k.request(Put, ifMatch(), ifAbsent), retryOf(create), k.request(Get),
		k.request(Delete, ifMatch(v)), k.request(Put, ifMatch(v+1)), k.request(Get),
	)
	want := []Result{
		{Outcome: NotFound}, {Outcome: Applied, Version: v}, {Outcome: Refused, Version: v, Condition: 1}, {Outcome: Applied, Version: v},
		{Outcome: Read, Version: v, Value: &Value{Body: create.Value.Body, Time: vclock.TimeOf(k.now)}},
		{Outcome: Applied, Version: v + 1}, {Outcome: Refused}, {Outcome: Read},
	}
	if !reflect.DeepEqual(got, want) || k.state.Ballot != initialBallot+1 || len(k.state.table.entries) != 2 {
		t.Errorf("the results are %+v, and the state is %+v", got, k.state)
	}
}

func TestExpiredValueIsReplacedByAWrite(t *testing.T) {
	k := newTestKey(t)
	lease := k.request(Put)
	lease.Value.Expiry = k.now.UnixMilli() + 1
	version := k.want(lease, Applied).Version
	if got, ok := k.state.ResultWithoutChange(&Request{}, k.now); !ok || got.Version != version {
		t.Errorf("a read before the expiry returns %+v (%t)", got, ok)
	}
	get := k.request(Get)
	if got, ok := k.state.ResultWithoutChange(get, k.now); ok {
		t.Errorf("a read after the expiry returns %+v without a proposal", got)
	}
	if got := k.apply(get, k.request(Put, ifMatch(version)), k.request(Put, ifAbsent)); got[0].Value != nil ||
		got[1].Outcome != Refused || got[2].Version != version+2 {
		t.Errorf("the results are %+v", got)
	}
}

func TestWhichRequestsNeedAProposal(t *testing.T) {
	k := newTestKey(t)
	applied, refused := k.request(Put), k.request(Put, ifAbsent)
	k.want(applied, Applied)
	proposed := *refused
	proposed.Proposed = true
	for name, test := range map[string]struct {
		request *Request
		needs   bool
	}{
		"read":                    {k.request(Get), false},
		"refusal":                 {refused, false},
		"retry of a write":        {retryOf(applied), false},
		"write":                   {k.request(Put), true},
		"refusal of a retry":      {retryOf(refused), true},
		"refusal of the proposed": {&proposed, true},
	} {
		if _, ok := k.state.ResultWithoutChange(test.request, k.now); ok == test.needs {
			t.Errorf("%s: needs a proposal: %t", name, !ok)
		}
	}
}

func TestRequestIDBelongsToOneRequest(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Request)
		want   Outcome
	}{
		"expiry":       {func(r *Request) { r.Value.Expiry = 1 << 50 }, Applied},
		"kind":         {func(r *Request) { r.Kind = Delete }, Reused},
		"body":         {func(r *Request) { r.Value.Body = nil }, Reused},
		"content type": {func(r *Request) { r.Value.ContentType = "t" }, Reused},
		"metadata":     {func(r *Request) { r.Value.Meta = []vclock.Pair{{}} }, Reused},
		"condition":    {func(r *Request) { r.Conditions = []Condition{ifMatch()} }, Reused},
	} {
		k := newTestKey(t)
		r := k.request(Put, ifAbsent)
		version := k.want(r, Applied).Version
		test.change(r)
		if got := k.apply(r)[0]; got.Outcome != test.want || k.state.Version != version {
			t.Errorf("another %s: the result is %+v", name, got)
		}
	}
}

func TestWhenEntriesLeaveTheTable(t *testing.T) {
	for name, test := range map[string]struct {
		retry, lasting bool // describe the entry
		writes         int  // first attempts that follow
		retries        int
		wait           time.Duration
		want           Outcome
	}{
		"last place":               {writes: TableSize - 1, retries: TableSize, want: Applied},
		"displaced":                {writes: TableSize, want: Forgotten},
		"retry in the last place":  {retry: true, writes: TableSize, retries: TableSize - 1, want: Applied},
		"retry displaced":          {retry: true, retries: TableSize, want: Forgotten},
		"about to expire":          {wait: entryLife - time.Millisecond, want: Applied},
		"expired":                  {wait: entryLife, want: Forgotten},
		"idempotency key":          {lasting: true, wait: idempotencyKeyLife - time.Millisecond, want: Applied},
		"idempotency key, expired": {lasting: true, wait: idempotencyKeyLife, want: Forgotten},
	} {
		t.Run(name, func(t *testing.T) {
			k := newTestKey(t)
			r := k.request(Put)
			if test.lasting {
				r.ID = r.ID.Lasting()
			}
			if test.retry {
				r = retryOf(r)
			}
			k.want(r, Applied)
			for range test.writes {
				k.want(k.request(Put), Applied)
			}
			for range test.retries {
				k.want(retryOf(k.request(Put)), Applied)
			}
			k.now = k.now.Add(test.wait)
			k.want(&Request{Kind: Get}, Read)
			version := k.state.Version
			if k.want(retryOf(r), test.want); k.state.Version != version {
				t.Error("the retry was applied again")
			}
			k.want(k.request(Put), Applied)
		})
	}
}

// A retry is new, however old its stamp is, if no write after the version in its condition has left the table.
func TestVersionProvesThatARetryIsNew(t *testing.T) {
	k := newTestKey(t)
	k.tableSize = 1
	old := k.request(Put)
	k.want(k.request(Put), Applied)
	old.Conditions = []Condition{ifMatch(k.want(k.request(Put), Applied).Version)}
	k.want(retryOf(old), Applied)
	k.want(retryOf(k.request(Put)), Applied)
	k.want(retryOf(old), Forgotten)
}

// Each byte of the input makes a new request, or repeats an earlier one, on a key with a tiny table. A request must be
// applied at most once, and a retry must never contradict an earlier response.
func FuzzRetries(f *testing.F) {
	f.Add([]byte{0x00, 0x81, 0x12, 0x80, 0x01, 0x03, 0xc0, 0x82, 0x04, 0x81, 0x13, 0x83, 0x08, 0xc2})
	f.Add([]byte{0x00, 0x12, 0x01, 0x10, 0x10, 0xc1, 0x13, 0x11, 0x10, 0x10, 0xc5})
	f.Fuzz(func(t *testing.T, input []byte) {
		const repeats, isFirstAttempt, startsWithRetry, waits = 0x80, 0x40, 0x10, 0x08
		k := newTestKey(t)
		k.tableSize = 2
		var (
			requests []*Request
			told     = map[*Request]Result{} // only the responses that are final
			sent     = map[*Request]bool{}   // whether the first attempt has arrived
		)
		for _, b := range input[:min(len(input), 200)] {
			r, isRetry := (*Request)(nil), b&startsWithRetry != 0
			if b&repeats != 0 && len(requests) > 0 {
				r = requests[int(b&0x3f)%len(requests)]
				isRetry = b&isFirstAttempt == 0 || sent[r]
			} else {
				if b&waits != 0 {
					k.now = k.now.Add(entryLife)
				}
				r = k.request(Put, [][]Condition{nil, nil, {ifAbsent}, {ifMatch(k.state.CurrentVersion())}}[b&3]...)
				if requests = append(requests, r); b&3 == 1 {
					r.Kind = Delete
				}
			}
			attempt := r
			if sent[r] = sent[r] || !isRetry; isRetry {
				attempt = retryOf(r)
			}
			before := k.state.Version
			got := k.apply(attempt)[0]
			if earlier, ok := told[r]; ok && (k.state.Version != before || got.Outcome != Forgotten && got.Outcome != earlier.Outcome) {
				t.Fatalf("request %x had the result %+v, and now has %+v", r.ID, earlier, got)
			}
			if got.Outcome == Applied || isRetry && got.Outcome != Forgotten {
				told[r] = got
			}
			if n := len(k.state.table.entries); n > 2*k.tableSize {
				t.Fatalf("the table has %d entries", n)
			}
		}
	})
}

func TestRefusalRequiresThatNoEarlierAttemptWasApplied(t *testing.T) {
	first := uint64(initialBallot) // The writes of this version and of the next one have left the table.
	unnumbered := func(r *Request) { r.MayBeRepeated = true }
	withKey := func(r *Request) { r.MayBeRepeated, r.ID = true, r.ID.Lasting() }
	for name, test := range map[string]struct {
		condition Condition
		mark      func(*Request)
		wait      time.Duration
		want      Outcome
	}{
		"first attempt":           {ifMatch(first), func(*Request) {}, 0, Refused},
		"repeated by a node":      {ifMatch(first), func(r *Request) { *r = *retryOf(r) }, 0, Refused},
		"successor forgotten":     {ifMatch(first), unnumbered, 2 * idempotencyKeyLife, Forgotten},
		"one successor forgotten": {ifMatch(first+1, first), unnumbered, 0, Forgotten},
		"successor remembered":    {ifMatch(first + 1), unnumbered, 0, Refused},
		"not a version":           {ifMatch(0), unnumbered, 0, Refused},
		"request id":              {ifAbsent, unnumbered, 0, Forgotten},
		"expired request id":      {ifAbsent, unnumbered, entryLife, Refused},
		"idempotency key":         {ifAbsent, withKey, entryLife, Forgotten},
		"expired idempotency key": {ifAbsent, withKey, idempotencyKeyLife, Refused},
		"late known retry":        {ifAbsent, func(r *Request) { r.MayBeRepeated, r.Since = true, r.Stamp-1 }, entryLife, Forgotten},
		"condition holds":         {ifMatch(), unnumbered, 0, Applied},
	} {
		t.Run(name, func(t *testing.T) {
			k := newTestKey(t)
			k.tableSize = 1
			k.apply(k.request(Put), k.request(Put), k.request(Put))
			k.now = k.now.Add(test.wait)
			r := k.request(Put, test.condition)
			test.mark(r)
			k.want(r, test.want)
		})
	}
}

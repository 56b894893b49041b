package crdt

import "testing"

func TestRemovalThatWouldKeepATotalIsRefused(t *testing.T) {
	for _, tc := range []struct {
		typ                    Type
		increment, remove, two string
	}{
		{Counter, `1`, deleteKey, `2`},
		{Map, `{"update":{"n_counter":1}}`, deleteKey, `{"n_counter":2}`},
		{Map, `{"update":{"n_counter":1}}`, `{"remove":"n_counter"}`, `{"n_counter":2}`},
		{Map, `{"update":{"m_map":{"update":{"n_counter":1}}}}`, `{"remove":"m_map"}`, `{"m_map":{"n_counter":2}}`},
	} {
		r := newReplica(t, tc.typ, 1)
		r.apply(tc.increment)
		old := withContext(r.clock())
		for range ledgerOperations + 1 {
			r.apply(tc.increment)
		}
		r.wantRejected(ErrOldContext, "nothing was changed", tc.remove, old)

		recent := withContext(r.clock())
		r.apply(tc.increment)
		r.apply(tc.increment)
		r.apply(tc.remove, recent)
		r.apply(tc.remove, old) // Nothing of the old total is left.
		r.wantValue(tc.two)
	}
}

func TestDeleteOfASketchIsRefusedAfterAnotherUpdate(t *testing.T) {
	r := newReplica(t, HLL, 1)
	r.apply(`{"add":"a"}`)
	old := withContext(r.clock())
	r.apply(`{"add":"b"}`)

	r.wantRejected(ErrOldContext, "nothing was changed", deleteKey, old)
	r.apply(deleteKey, withContext(nil)) // This context covers no part of the sketch.
	r.wantValue(`2`)

	r.apply(deleteKey, withContext(r.clock()))
	r.wantValue(missing)
}

func TestReadContextSparesLaterOperationsButNoOldTotal(t *testing.T) {
	for _, tc := range []struct {
		typ             Type
		operation, want string
		later           int
	}{
		{Set, `{"add":"a"}`, `["a"]`, 1},
		{Counter, `1`, `2`, 2},
		{Counter, `1`, missing, ledgerOperations + 1},
		{HLL, `{"add":"a"}`, missing, 1},
	} {
		r := newReplica(t, tc.typ, 1)
		r.apply(tc.operation)
		read := withReadContext(r.clock())
		for range tc.later {
			r.apply(tc.operation)
		}

		r.apply(deleteKey, read)
		r.wantValue(tc.want)
	}
}

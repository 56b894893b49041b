package crdt

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// forBothOrders runs a test twice, so that each of the replicas a and b has the lower dots once.
func forBothOrders(t *testing.T, name string, typ Type, test func(a, b, c *testReplica)) {
	t.Run(name+"/a is lower", func(t *testing.T) { test(newReplicas(t, typ)) })
	t.Run(name+"/b is lower", func(t *testing.T) { b, a, c := newReplicas(t, typ); test(a, b, c) })
}

// wantMerged merges two replicas in both directions, and checks their values.
func wantMerged(a, b *testReplica, want string) {
	a.t.Helper()
	fromA := a.record.Object
	a.merge(b)
	b.mergeObject(fromA)
	a.wantValue(want)
	b.wantValue(want)
}

func TestRemovingOneCopyRemovesAll(t *testing.T) {
	const nested = `{"update":{"m_map":{"update":{"c_counter":5,"s_set":{"add":"tea"},"f_flag":"enable","r_register":"x"}}}}`
	for name, c := range map[string]struct {
		typ                  Type
		write, removal, want string
	}{
		"element":      {Set, `{"add_all":["milk","tea"]}`, `{"remove":"tea"}`, `["milk"]`},
		"set":          {Set, `{"add":"tea"}`, deleteKey, missing},
		"grow-only":    {GSet, `{"add":"tea"}`, deleteKey, missing},
		"counter":      {Counter, `5`, deleteKey, missing},
		"sketch":       {HLL, `{"add":"tea"}`, deleteKey, missing},
		"map":          {Map, nested, deleteKey, missing},
		"field":        {Map, nested, `{"remove":"m_map"}`, `{}`},
		"nested field": {Map, nested, `{"update":{"m_map":{"remove":["c_counter","r_register"],"update":{"s_set":{"remove":"tea"}}}}}`, `{"m_map":{"f_flag":true,"s_set":[]}}`},
		"flag":         {Map, `{"update":{"f_flag":"enable"}}`, `{"update":{"f_flag":"disable"}}`, `{"f_flag":false}`},
	} {
		for order, remove := range map[string]func(a, b *testReplica){
			"without a context":      func(_, b *testReplica) { b.apply(c.removal) },
			"with a context":         func(_, b *testReplica) { b.apply(c.removal, withContext(b.clock())) },
			"after the copies met":   func(a, b *testReplica) { read := b.clock(); b.merge(a); b.apply(c.removal, withContext(read)) },
			"while the copies met":   func(a, b *testReplica) { a.merge(b); b.apply(c.removal) },
			"with a copy of its own": func(a, b *testReplica) { a.apply(c.removal, withID(2)); b.apply(c.removal, withID(2)) },
		} {
			forBothOrders(t, name+"/"+order, c.typ, func(a, b, _ *testReplica) {
				b.apply(c.write, withID(1))
				a.at(time.Second).apply(c.write, withID(1))
				remove(a, b)
				wantMerged(a, b, c.want)
				// A delete that has seen nothing stores the join.
				a.apply(deleteKey, withContext(nil))
				wantMerged(a, b, c.want)
			})
		}
	}
}

func TestLateCopyDoesNotOverwriteARegister(t *testing.T) {
	forBothOrders(t, "register", Map, func(a, b, _ *testReplica) {
		b.apply(`{"update":{"r_register":"old"}}`, withID(1))
		b.apply(`{"update":{"r_register":"new"}}`, withID(2))
		a.at(time.Second).apply(`{"update":{"r_register":"old"}}`, withID(1))
		wantMerged(a, b, `{"r_register":"new"}`)
	})
}

func TestRemovedCopyTakesNoOtherOperationWithIt(t *testing.T) {
	const add, remove = `{"add":"tea"}`, `{"remove":"tea"}`
	forBothOrders(t, "the copy has replaced another add", Set, func(a, b, _ *testReplica) {
		a.apply(add, withID(2))
		a.at(time.Second).apply(add, withID(1))
		b.apply(add, withID(1))
		b.apply(remove)
		wantMerged(a, b, `["tea"]`)
	})
	forBothOrders(t, "the copy has replaced an add that the removal has spared", Set, func(a, b, _ *testReplica) {
		b.apply(add, withID(1))
		read := b.clock()
		a.apply(add)
		b.merge(a)
		b.apply(remove, withContext(read))
		a.at(time.Second).apply(add, withID(1))
		wantMerged(a, b, `["tea"]`)
	})
	forBothOrders(t, "the copy has replaced an add that the ledger has forgotten", Set, func(a, b, _ *testReplica) {
		a.apply(add, withID(2))
		a.at(ledgerAge+time.Second).apply(add, withID(1))
		b.at(ledgerAge+time.Second).apply(add, withID(1))
		b.apply(remove)
		wantMerged(a, b, `["tea"]`)
	})
	forBothOrders(t, "two requests have replaced each other", Set, func(a, b, _ *testReplica) {
		a.apply(add, withID(1))
		a.apply(add, withID(2))
		b.apply(add, withID(2))
		b.apply(add, withID(1))
		wantMerged(a, b, `["tea"]`)
	})
	forBothOrders(t, "a later add", Set, func(a, b, _ *testReplica) {
		a.apply(`{"add_all":["milk","tea"]}`, withID(1))
		a.at(time.Second).apply(`{"add":"milk"}`)
		b.apply(`{"add_all":["milk","tea"]}`, withID(1))
		b.apply(deleteKey)
		wantMerged(a, b, `["milk"]`)
	})
	forBothOrders(t, "increments around the copy", Counter, func(a, b, _ *testReplica) {
		a.apply(`1`)
		a.apply(`10`, withID(1))
		a.apply(`100`)
		b.apply(`10`, withID(1))
		b.apply(deleteKey)
		b.apply(`1000`)
		wantMerged(a, b, `1101`)
	})
	forBothOrders(t, "a share that goes on after it was dropped", Counter, func(a, b, _ *testReplica) {
		a.apply(`10`, withID(1))
		b.apply(`10`, withID(1))
		b.apply(deleteKey)
		b.merge(a)
		b.apply(`1`)
		a.apply(`100`)
		wantMerged(a, b, `101`)
	})
}

func TestHistoryFindsTheCopyOfARemovedIncrement(t *testing.T) {
	forBothOrders(t, "counter", Counter, func(a, b, _ *testReplica) {
		a.apply(`5`, withID(1))
		b.apply(`5`, withID(1))
		b.apply(deleteKey)
		b.fillLedger()
		b.merge(a)
		wantMerged(a, b, `0`)
	})
}

func TestCopyGoesWhateverPrecedesIt(t *testing.T) {
	const add, remove = `{"add":"tea"}`, `{"remove":"tea"}`
	forBothOrders(t, "the copy follows an operation that the removal has not seen", Set, func(a, b, _ *testReplica) {
		a.apply(`{"add":"milk"}`)
		a.at(time.Second).apply(add, withID(1))
		b.apply(add, withID(1))
		b.apply(remove)
		wantMerged(a, b, `["milk"]`)
	})
	forBothOrders(t, "the copy follows a correction that the removal has not seen", Map, func(a, b, _ *testReplica) {
		a.apply(`{"update":{"c_counter":1}}`, withID(1))
		b.apply(`{"update":{"c_counter":1}}`, withID(1))
		a.merge(b)
		a.apply(`{"update":{"f_flag":"enable"}}`, withID(2))
		b.apply(`{"update":{"f_flag":"enable"}}`, withID(2))
		b.apply(deleteKey)
		wantMerged(a, b, missing)
	})
	forBothOrders(t, "the copy has replaced an add that the removal has seen", Set, func(a, b, _ *testReplica) {
		b.apply(add)
		a.merge(b)
		a.apply(`{"add":"milk"}`)
		a.at(time.Second).apply(add, withID(1))
		b.apply(add, withID(1))
		b.apply(remove)
		wantMerged(a, b, `["milk"]`)
	})
	forBothOrders(t, "the copy has replaced another copy", Set, func(a, b, _ *testReplica) {
		a.apply(`{"add":"milk"}`)
		for id := 1; id <= 2; id++ {
			a.apply(add, withID(id))
			b.apply(add, withID(id))
		}
		b.apply(remove)
		wantMerged(a, b, `["milk"]`)
	})
	forBothOrders(t, "the copy has replaced only a neighbour", Map, func(a, b, _ *testReplica) {
		const addBoth = `{"update":{"s_set":{"add_all":["milk","tea"]}}}`
		a.apply(`{"update":{"s_set":{"add":"milk"}}}`)
		a.apply(addBoth, withID(1))
		b.apply(addBoth, withID(1))
		b.apply(deleteKey)
		wantMerged(a, b, `{"s_set":["milk"]}`)
	})
	forBothOrders(t, "the removal comes after the copies have met", Set, func(a, b, _ *testReplica) {
		a.apply(`{"add":"milk"}`)
		a.apply(add, withID(1))
		b.apply(add, withID(1))
		read := b.clock()
		b.merge(a)
		b.apply(remove, withContext(read))
		wantMerged(a, b, `["milk"]`)
	})
}

// The manual lists these cases. The state lacks the information to decide them without risking another operation.
func TestLimitsOfRemovingCopies(t *testing.T) {
	const add, remove = `{"add":"tea"}`, `{"remove":"tea"}`
	forBothOrders(t, "the copy has replaced more entries than the ledger lists", Set, func(a, b, _ *testReplica) {
		many := addAll(0, ledgerReplacedBytes/4)
		a.apply(many)
		b.merge(a)
		a.apply(`{"add":"milk"}`)
		a.at(time.Second).apply(many, withID(1))
		b.apply(many, withID(1))
		b.apply(deleteKey)
		a.merge(b)
		if entries := len(a.state().entries); entries <= 2 {
			a.t.Errorf("only %d entries stay", entries)
		}
	})
	forBothOrders(t, "the ledger has forgotten the request", Set, func(a, b, _ *testReplica) {
		a.apply(add, withID(1))
		b.apply(add, withID(1))
		b.at(ledgerAge + time.Second).apply(remove)
		wantMerged(a, b, `["tea"]`)
	})
	forBothOrders(t, "a late copy of a removal has no context", Set, func(a, b, c *testReplica) {
		b.apply(deleteKey, withID(1))
		c.at(time.Second).apply(add)
		a.merge(c)
		a.apply(deleteKey, withID(1))
		b.merge(c)
		wantMerged(a, b, missing)
	})
}

// withoutLists makes the replica's state look as if the PreviousRelease had written it.
func (r *testReplica) withoutLists() {
	s := r.state()
	for i := range s.ledger {
		s.ledger[i].replaced = nil
	}
	r.record.Object.Siblings[0].Value = s.encode()
}

func TestCopyWithoutAListMayStandForAnyEarlierOperation(t *testing.T) {
	const add, remove = `{"add":"tea"}`, `{"remove":"tea"}`
	for name, test := range map[string]struct {
		hasEarlierAdd bool
		pause         time.Duration
		want          string
	}{
		"no earlier operation": {false, time.Second, `[]`},
		"an earlier add":       {true, time.Second, `["tea"]`},
		"a forgotten add":      {true, ledgerAge + time.Second, `["tea"]`},
	} {
		forBothOrders(t, name, Set, func(a, b, _ *testReplica) {
			if test.hasEarlierAdd {
				a.apply(add, withID(2))
			}
			a.at(test.pause).apply(add, withID(1))
			a.withoutLists()
			b.at(test.pause).apply(add, withID(1))
			b.apply(remove)
			wantMerged(a, b, test.want)
		})
	}
}

func TestEqualOperationsWithoutIDsAreNoCopies(t *testing.T) {
	withoutID := func(u *Update) { u.RequestID = vclock.RequestID{} }
	forBothOrders(t, "adds", Set, func(a, b, _ *testReplica) {
		a.apply(`{"add":"tea"}`, withoutID)
		b.apply(`{"add":"tea"}`, withoutID)
		b.apply(`{"remove":"tea"}`)
		wantMerged(a, b, `["tea"]`)
	})
}

func TestListsSurviveAJoinAndSpareDeferredRemovals(t *testing.T) {
	r := newReplica(t, Set, 1)
	r.apply(`{"add":"tea"}`)
	listed := r.state()
	r.withoutLists()

	deferred := deferredRemoval{path: path(nil).withElement(""), through: vclock.Dot{Actor: vclock.Actor{Run: 9, Epoch: 1}, Counter: 1}}
	for _, s := range []*state{join(listed, r.state()), join(r.state(), listed)} {
		s.deferred = []deferredRemoval{deferred}
		decoded := mustDecode(t, Set, s.encode())

		_, isKnown := decoded.ledger[0].replacedAt(nil)
		if !isKnown || len(decoded.deferred) != 1 || decoded.deferred[0].through != deferred.through {
			t.Errorf("the state decodes to %+v", decoded)
		}
	}
}

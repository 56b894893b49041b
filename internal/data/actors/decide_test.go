package actors

import (
	"testing"

	"cartwheel/storage"
)

func TestDecideNamesItsObjection(t *testing.T) {
	for i, test := range []struct {
		change func(*evidence)
		want   objection
	}{
		{func(*evidence) {}, noObjection},
		{func(e *evidence) { e.ticket.Epoch = 1 << 40 }, noObjection},
		{func(e *evidence) { e.ticket.Epoch = 1<<40 + 1 }, epochsUsedUp},
		{func(e *evidence) { e.ticket = ticket{} }, noTicket},
		{func(e *evidence) { e.ticket.WasIntact = false }, wasCorrupt},
		{func(e *evidence) { e.ticket.WasSuspect = true }, wasSuspect},
		{func(e *evidence) { e.ticket.Token = "" }, noToken},
		{func(e *evidence) { e.isErased = false }, notErased},
		{func(e *evidence) { e.isIntact = false }, storeIsCorrupt},
		{func(e *evidence) { e.store.Run++ }, otherCommit},
		{func(e *evidence) { e.store.Commit++ }, otherCommit},
		{func(e *evidence) { e.store.Commit-- }, otherCommit},
		{func(e *evidence) { e.store.Tables++ }, otherTables},
		{func(e *evidence) { e.isRecovering = true }, recovering},
		{func(e *evidence) { e.isClockBehind = true }, clockIsBehind},
		{func(e *evidence) { e.isRedeemed = false }, notRedeemed},
	} {
		store := storage.Fingerprint{Run: 3, Commit: 4, Tables: 5}
		e := evidence{
			ticket:   ticket{Token: "t", Store: store, WasIntact: true, Run: 1},
			isErased: true, store: store, isIntact: true, isRedeemed: true,
		}
		test.change(&e)

		if got := decide(e); got != test.want {
			t.Errorf("case %d has the objection %q, want %q", i, got, test.want)
		}
	}
}

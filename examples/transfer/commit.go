package main

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/client"
	"cartwheel/examples/jsonkey"
)

// A transfer changes its state only once, from pending to committed or aborted.
const (
	pending   = "pending"
	committed = "committed"
	aborted   = "aborted"
)

// maxPrepared bounds account.Prepared. Further transfers are aborted.
const maxPrepared = 100

var (
	errNotEnough = errors.New("not enough money is available")
	errBusy      = errors.New("too many transfers are prepared")
)

type payment struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Amount int64  `json:"amount"`
}

type transfer struct {
	payment
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"` // why the transfer was aborted
}

type account struct {
	Balance  int64            `json:"balance"`
	Prepared map[string]int64 `json:"prepared,omitempty"` // what each transfer will add to Balance if it commits
}

// available returns the balance that remains if all prepared debits commit and all prepared credits abort.
func (a *account) available() int64 {
	rest := a.Balance
	for _, amount := range a.Prepared {
		rest += min(amount, 0)
	}
	return rest
}

// posting adds an amount to an account. The amount of a debit is negative.
type posting struct {
	key    client.Key
	amount int64
}

func (p payment) postings() []posting {
	if p == (payment{}) {
		return nil
	}
	return []posting{
		{jsonkey.Key("accounts", p.From), -p.Amount},
		{jsonkey.Key("accounts", p.To), p.Amount},
	}
}

// transaction processes one transfer. Any number of processes may work on the same transfer at once.
type transaction struct {
	client *client.Client
	id     string
}

func (tx transaction) transferKey() client.Key { return jsonkey.Key("transfers", tx.id) }

// send starts or resumes the transfer, and returns the decision. After an error, call send again or call abort.
func (tx transaction) send(ctx context.Context, p payment) (transfer, error) {
	if p.From == p.To { // The debit and the credit would share one entry in Prepared.
		return transfer{}, errors.New("a transfer needs two different accounts")
	}
	if err := jsonkey.Create(ctx, tx.client, tx.transferKey(), transfer{payment: p, State: pending}); err != nil {
		return transfer{}, err
	}
	t, err := jsonkey.Read[transfer](ctx, tx.client, tx.transferKey())
	if err != nil {
		return transfer{}, err
	}
	if t.payment == (payment{}) {
		return t, nil // The transfer was aborted before it started.
	}
	if t.payment != p {
		return transfer{}, fmt.Errorf("the id %s is already in use for %+v; choose another id", tx.id, t.payment)
	}
	for _, next := range p.postings() {
		err := tx.prepare(ctx, next)
		if errors.Is(err, errNotEnough) || errors.Is(err, errBusy) || errors.Is(err, jsonkey.ErrMissing) {
			return tx.finish(ctx, aborted, err.Error())
		}
		if err != nil {
			return transfer{}, err
		}
	}
	return tx.finish(ctx, committed, "")
}

// abort aborts the transfer unless it is already committed, and returns the decision.
func (tx transaction) abort(ctx context.Context) (transfer, error) {
	const reason = "on request"
	// The write that creates the transfer may still be in flight, so an unknown id gets a decision without a payment.
	if err := jsonkey.Create(ctx, tx.client, tx.transferKey(), transfer{State: aborted, Reason: reason}); err != nil {
		return transfer{}, err
	}
	return tx.finish(ctx, aborted, reason)
}

// prepare is the first phase. It records a posting in its account, unless the account already has the posting
// or the transfer is no longer pending.
func (tx transaction) prepare(ctx context.Context, next posting) error {
	return jsonkey.Update(ctx, tx.client, next.key, func(a *account) error {
		// The transfer must be read after the account. If the transfer is still pending now, settle has yet to
		// write the account, so our compare-and-set either precedes that write or fails.
		t, err := jsonkey.Read[transfer](ctx, tx.client, tx.transferKey())
		switch {
		case err != nil:
			return err
		case t.State != pending, a.Prepared[tx.id] != 0:
			return jsonkey.ErrUnchanged
		case next.amount < 0 && a.available() < -next.amount:
			return errNotEnough
		case len(a.Prepared) >= maxPrepared:
			return errBusy
		}
		if a.Prepared == nil {
			a.Prepared = map[string]int64{}
		}
		a.Prepared[tx.id] = next.amount
		return nil
	})
}

// finish is the second phase. It proposes a decision, and settles both accounts according to the decision that
// was stored first.
func (tx transaction) finish(ctx context.Context, proposal, reason string) (transfer, error) {
	var decision transfer
	err := jsonkey.Update(ctx, tx.client, tx.transferKey(), func(t *transfer) error {
		if t.State != pending {
			decision = *t
			return jsonkey.ErrUnchanged
		}
		t.State, t.Reason = proposal, reason
		decision = *t
		return nil
	})
	if err != nil {
		return transfer{}, err
	}
	for _, next := range decision.postings() {
		if err := tx.settle(ctx, next.key, decision.State); err != nil {
			return transfer{}, err
		}
	}
	return decision, nil
}

// settle removes the transfer's entry from an account, and adds a committed amount to the balance. It writes
// even if there is no entry, because the new version makes a delayed write of prepare fail.
func (tx transaction) settle(ctx context.Context, key client.Key, state string) error {
	err := jsonkey.Update(ctx, tx.client, key, func(a *account) error {
		if state == committed {
			a.Balance += a.Prepared[tx.id]
		}
		delete(a.Prepared, tx.id)
		return nil
	})
	if state == aborted && errors.Is(err, jsonkey.ErrMissing) {
		return nil // The transfer named an unknown account.
	}
	return err
}

package main

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/client"
	"cartwheel/examples/jsonkey"
)

// An order changes its state only once, from pending to confirmed or canceled.
const (
	pending   = "pending"
	confirmed = "confirmed"
	canceled  = "canceled"
)

// maxOpenOrders bounds supply.Taken. Further orders are canceled.
const maxOpenOrders = 100

var (
	errNotEnough = errors.New("not enough is available")
	errBusy      = errors.New("too many orders are open")
)

type purchase struct {
	Item     string `json:"item"`
	Customer string `json:"customer"`
	Price    int64  `json:"price"`
}

type order struct {
	purchase
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"` // why the order was canceled
}

// supply is the stock of an item, or the money in a customer's wallet.
type supply struct {
	Available int64            `json:"available"`
	Taken     map[string]int64 `json:"taken,omitempty"` // what each open order has subtracted from Available
}

// step takes an amount from a supply.
type step struct {
	key    client.Key
	amount int64
}

func (p purchase) steps() []step {
	if p == (purchase{}) {
		return nil
	}
	return []step{
		{jsonkey.Key("stock", p.Item), 1},
		{jsonkey.Key("wallets", p.Customer), p.Price},
	}
}

// saga processes one order. Any number of processes may work on the same order at once.
type saga struct {
	client *client.Client
	id     string
}

func (s saga) orderKey() client.Key { return jsonkey.Key("orders", s.id) }

// buy starts or resumes the order, and returns its outcome. After an error, call buy again or call cancel.
func (s saga) buy(ctx context.Context, p purchase) (order, error) {
	if err := jsonkey.Create(ctx, s.client, s.orderKey(), order{purchase: p, State: pending}); err != nil {
		return order{}, err
	}
	o, err := jsonkey.Read[order](ctx, s.client, s.orderKey())
	if err != nil {
		return order{}, err
	}
	if o.purchase == (purchase{}) {
		return o, nil // The order was canceled before it started.
	}
	if o.purchase != p {
		return order{}, fmt.Errorf("the id %s is already in use for %+v; choose another id", s.id, o.purchase)
	}
	for _, next := range p.steps() {
		err := s.take(ctx, next)
		if errors.Is(err, errNotEnough) || errors.Is(err, errBusy) || errors.Is(err, jsonkey.ErrMissing) {
			return s.finish(ctx, canceled, err.Error())
		}
		if err != nil {
			return order{}, err
		}
	}
	return s.finish(ctx, confirmed, "")
}

// cancel cancels the order unless it is already confirmed, and returns its outcome.
func (s saga) cancel(ctx context.Context) (order, error) {
	const reason = "on request"
	// The write that creates the order may still be in flight, so an unknown id gets an outcome without a purchase.
	if err := jsonkey.Create(ctx, s.client, s.orderKey(), order{State: canceled, Reason: reason}); err != nil {
		return order{}, err
	}
	return s.finish(ctx, canceled, reason)
}

// take performs a step, unless the step has been performed or the order is no longer pending.
func (s saga) take(ctx context.Context, next step) error {
	return jsonkey.Update(ctx, s.client, next.key, func(from *supply) error {
		// The order must be read after the supply. If the order is still pending now, settle has yet to write
		// the supply, so our compare-and-set either precedes that write or fails.
		o, err := jsonkey.Read[order](ctx, s.client, s.orderKey())
		switch {
		case err != nil:
			return err
		case o.State != pending, from.Taken[s.id] != 0:
			return jsonkey.ErrUnchanged
		case from.Available < next.amount:
			return errNotEnough
		case len(from.Taken) >= maxOpenOrders:
			return errBusy
		}
		if from.Taken == nil {
			from.Taken = map[string]int64{}
		}
		from.Available -= next.amount
		from.Taken[s.id] = next.amount
		return nil
	})
}

// finish proposes an outcome, and settles all steps according to the outcome that was stored first.
func (s saga) finish(ctx context.Context, proposal, reason string) (order, error) {
	var outcome order
	err := jsonkey.Update(ctx, s.client, s.orderKey(), func(o *order) error {
		if o.State != pending {
			outcome = *o
			return jsonkey.ErrUnchanged
		}
		o.State, o.Reason = proposal, reason
		outcome = *o
		return nil
	})
	if err != nil {
		return order{}, err
	}
	for _, next := range outcome.steps() {
		if err := s.settle(ctx, next.key, outcome.State); err != nil {
			return order{}, err
		}
	}
	return outcome, nil
}

// settle removes the order's entry from a supply, and gives back what a canceled order has taken. It writes
// even if there is no entry, because the new version makes a delayed write of take fail.
func (s saga) settle(ctx context.Context, key client.Key, state string) error {
	err := jsonkey.Update(ctx, s.client, key, func(from *supply) error {
		if state == canceled {
			from.Available += from.Taken[s.id]
		}
		delete(from.Taken, s.id)
		return nil
	})
	if state == canceled && errors.Is(err, jsonkey.ErrMissing) {
		return nil // The order named an unknown item or customer.
	}
	return err
}

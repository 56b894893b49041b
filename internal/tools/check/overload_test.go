package check

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// overloadedEndpoint refuses half of the writes, and a share of the reads.
type overloadedEndpoint struct {
	simEndpoint
	refusedReads   float64
	saysNotApplied bool
	storesRefused  bool
}

func (e overloadedEndpoint) drawRefusal(share float64) error {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.rng.Float64() >= share {
		return nil
	}
	return fmt.Errorf("%w: %w", client.ErrOverloaded, &client.QuorumError{NotApplied: e.saysNotApplied})
}

func (e overloadedEndpoint) Get(ctx context.Context, key client.Key, opts client.GetOptions) (*client.Object, error) {
	if refusal := e.drawRefusal(e.refusedReads); refusal != nil {
		return nil, refusal
	}
	return e.simEndpoint.Get(ctx, key, opts)
}

func (e overloadedEndpoint) Put(ctx context.Context, key client.Key, v client.Value, opts client.PutOptions) (*client.Object, error) {
	refusal := e.drawRefusal(.5)
	if refusal != nil && !e.storesRefused {
		return nil, refusal
	}

	object, err := e.simEndpoint.Put(ctx, key, v, opts)
	if err != nil {
		return nil, err
	}
	return object, refusal
}

func TestRunDuringAnOverload(t *testing.T) {
	for name, test := range map[string]struct {
		node      overloadedEndpoint
		violation string
	}{
		"most reads are refused":           {overloadedEndpoint{refusedReads: .9, saysNotApplied: true}, ""},
		"the refusal promises nothing":     {overloadedEndpoint{storesRefused: true}, ""},
		"the refusal breaks its promise":   {overloadedEndpoint{storesRefused: true, saysNotApplied: true}, "refused"},
		"the final reads are never served": {overloadedEndpoint{refusedReads: 1}, "unverified"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := simConfig(t, 1)
			cfg.Settle, cfg.Keys = 5*time.Minute, 4
			r, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}

			s := newSimStore(1)
			r.endpoints, r.clients = nil, nil
			for i := range simReplicas {
				test.node.simEndpoint = simEndpoint{s, i}
				r.endpoints = append(r.endpoints, &endpoint{store: test.node, name: fmt.Sprint("sim", i)})
			}
			report, _, err := r.recordAndVerify(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			got := ""
			if !report.Clean {
				got = report.Violations[0].Kind
			}
			if got != test.violation {
				t.Errorf("%s: the first violation is %q, want %q", name, got, test.violation)
			}
			if took := time.Since(r.startedAt); took > 2*cfg.Settle {
				t.Errorf("%s: the run took %v", name, took)
			}
		})
	}
}

package fakecluster

import (
	"context"
	"sync"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Registers serves linearizable keys. It applies the real rules of package register to states in memory.
type Registers struct {
	mu     sync.Mutex
	States map[ring.Key]register.State
	OnDo   func(cas.Request) (cas.Response, error) // replaces Do if it is set
}

// NewRegisters returns Registers in which no key has a value.
func NewRegisters() *Registers { return &Registers{States: map[ring.Key]register.State{}} }

func (f *Registers) Do(_ context.Context, r cas.Request) (cas.Response, error) {
	if f.OnDo != nil {
		return f.OnDo(r)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	q := register.Request{Kind: r.Kind, Value: r.Value, Conditions: r.Conditions, ID: r.ID, Stamp: time.Now().UnixMilli(), MayBeRepeated: true}
	if q.ID == (vclock.RequestID{}) {
		q.ID, q.MayBeRepeated = vclock.NewRequestID(), false
	}
	state := f.States[r.Key]
	result, unchanged := state.ResultWithoutChange(&q, time.Now())
	if !unchanged {
		next, results := state.Next(max(state.Ballot, register.StartOfRound(1)), []*register.Request{&q}, time.Now())
		f.States[r.Key], result = next, results[0]
	}
	return cas.Response{Result: result, Rounds: 1, Receipt: quorum.Receipt{Replicas: 2, Primaries: 2, N: 3, Ring: 17}}, nil
}

package buckets

import (
	"context"
	"testing"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// oneRegister is a single linearizable key, which calls afterRead between a read and its response.
type oneRegister struct {
	state     register.State
	afterRead func()
}

func (k *oneRegister) apply(kind register.Kind, conditions []register.Condition, now time.Time) (results []register.Result) {
	request := &register.Request{Kind: kind, Conditions: conditions, ID: vclock.NewRequestID(), Stamp: now.UnixMilli()}
	k.state, results = k.state.Next(max(k.state.Ballot, register.StartOfRound(1)), []*register.Request{request}, now)
	return results
}

func (k *oneRegister) Do(_ context.Context, r cas.Request) (cas.Response, error) {
	results := k.apply(r.Kind, r.Conditions, time.Now())
	if r.Kind == register.Get {
		k.afterRead()
	}
	return cas.Response{Result: results[0]}, nil
}

func TestDropDeletesOnlyTheOldVersionThatItRead(t *testing.T) {
	cutoff := time.Now()
	for _, test := range []struct {
		age                        time.Duration
		writtenMeanwhile, wantKept bool
	}{{time.Hour, false, false}, {time.Hour, true, true}, {-time.Hour, false, true}} {
		key := new(oneRegister)
		key.apply(register.Put, nil, cutoff.Add(-test.age))
		key.afterRead = func() {
			if test.writtenMeanwhile {
				key.apply(register.Put, nil, time.Now())
			}
		}
		d := &drop{group: New(Config{Background: &Background{Linearizable: key}}), before: cutoff, consistent: true}
		kept, err := d.deleteVersionIfOld(t.Context(), ring.Key{})
		if err != nil || kept != test.wantKept || (key.state.Value != nil) != kept || (d.dropped.Load() == 0) != kept {
			t.Errorf("%+v: kept %v, %v, with the value %v and %d keys dropped", test, kept, err, key.state.Value, d.dropped.Load())
		}

		isFromTheFuture := test.age < 0
		if last := d.lastLine(nil, true); last.Done == isFromTheFuture || last.Partial != isFromTheFuture {
			t.Errorf("%+v: the last line is %+v", test, last)
		}
	}
}

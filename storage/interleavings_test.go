package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// tracedPut is what the test below knows about one put.
type tracedPut struct {
	key            Key
	dot            atomic.Uint64 // 0 until the put is applied
	completions    atomic.Int32
	isAcknowledged atomic.Bool
}

// Parked writes, staged records, barriers and hangs each reorder or release operations. This test mixes them at random.
func TestRandomMixOfColdWritesAndHangs(t *testing.T) {
	first := longtest.Seed(t)
	for i := range uint64(longtest.Sample(2, 20)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { mixColdWritesAndHangs(t, first+i) })
		})
	}
}

func mixColdWritesAndHangs(t *testing.T, seed uint64) {
	var hangs atomic.Int32
	var waits atomic.Uint64
	wait := func() {
		random := rand.New(rand.NewPCG(seed, waits.Add(1))) // Several goroutines wait.
		if random.IntN(150) == 0 {
			hangs.Add(1)
			time.Sleep(time.Duration(25+random.IntN(20)) * time.Second)
		}
		time.Sleep(time.Duration(random.IntN(20_000)) * time.Microsecond)
	}

	h := defaultHooks()
	h.hasColdReads = true
	h.lookup = func(Key) { wait() }
	h.synced = wait
	h.writeBlob = func(g *blob.Group, id blob.ID, pieces ...[]byte) error { wait(); return g.Write(id, pieces...) }
	cfg := blobConfig(t.TempDir())
	s := mustOpenHooked(t, cfg, h)

	var puts []*tracedPut
	var pending sync.WaitGroup
	checkStored := func(what string, earlier []*tracedPut) {
		for _, p := range earlier {
			if p.completions.Load() == 0 {
				t.Errorf("%s has overtaken a put", what)
			}
		}
	}

	random := rand.New(rand.NewPCG(seed, 0))
	for range 600 {
		time.Sleep(time.Duration(random.IntN(8)) * time.Millisecond)
		if s.Hung() != nil {
			time.Sleep(time.Second)
		}
		k, earlier := key(fmt.Sprint(random.IntN(80))), puts
		pending.Add(1)
		switch n := random.IntN(100); {
		case n < 3:
			s.submit(&op{kind: opSnapshot, onSnapshot: func(uint64) { checkStored("a snapshot", earlier) }, doneSnapshot: func(at uint64, err error) {
				if err == nil {
					s.db.Snapshots.Release(at)
				}
				pending.Done()
			}})
		case n < 9:
			s.submit(&op{kind: []opKind{opAwait, opReapEpoch}[n%2], doneMerge: func(err error) {
				if err == nil {
					checkStored("a barrier", earlier)
				}
				pending.Done()
			}})
		case n < 25:
			s.Merge(Merge{Key: k, Cold: true, Done: func(error) { pending.Done() }})
		default:
			p, value := &tracedPut{key: k}, "v"
			if n > 95 {
				value = stagedValue("")
			}
			puts = append(puts, p)
			s.Put(Put{Key: k, Write: replacingWrite(value),
				Minted: func(o vclock.Object) {
					if p.completions.Load() > 0 {
						t.Error("a put got its dot after it had failed")
					}
					p.dot.Store(o.Siblings[0].Dot.Counter)
				},
				Done: func(_ vclock.Object, err error) {
					if err != nil && !errors.Is(err, ErrHung) && !errors.Is(err, ErrBusy) {
						t.Error(err)
					}
					p.isAcknowledged.Store(err == nil)
					p.completions.Add(1)
					pending.Done()
				}})
		}
	}
	pending.Wait()
	time.Sleep(10*time.Minute + 2*engine.MonitorInterval)
	if st := s.Stats(); st.Fenced || st.QueueOps != 0 || st.QueueBytes != 0 {
		t.Fatalf("the store reports %v, and its queue has %d operations and %d bytes", s.Fenced(), st.QueueOps, st.QueueBytes)
	}
	mustClose(t, s)

	s = mustOpen(t, cfg)
	lastDots, late := map[Key]uint64{}, 0
	for _, p := range puts {
		switch dot := p.dot.Load(); {
		case p.completions.Load() != 1, dot == 0 && p.isAcknowledged.Load():
			t.Errorf("a put has completed %d times, with the dot %d", p.completions.Load(), dot)
		case dot == 0:
		case dot != lastDots[p.key]+1:
			t.Errorf("the key %s got the dot %d after %d", p.key.Name, dot, lastDots[p.key])
		default:
			lastDots[p.key] = dot
			if !p.isAcknowledged.Load() {
				late++
			}
		}
	}
	for k, dot := range lastDots {
		if o := mustGet(t, s, k); len(o.Siblings) != 1 || o.Siblings[0].Dot.Counter != dot {
			t.Errorf("the key %s has the clock %v, want the dot %d", k.Name, o.Clock, dot)
		}
	}
	t.Logf("%d puts, %d long waits, %d late commits", len(puts), hangs.Load(), late)
}

// Reaping and membership changes take nil from AwaitWrites to mean that no earlier write can change the store.
func TestFailureDuringAHangDoesNotSettleTheWrites(t *testing.T) {
	for _, untilFailure := range []time.Duration{0, time.Minute} { // before and after the watchdog has noticed
		synctest.Test(t, func(t *testing.T) {
			f := newPipelineDriver(t, smallConfig(t.TempDir()))
			held := setBreakpoint(f.before)
			f.put("writing", key("k"), blindWrite("late"))
			<-held.reached
			time.Sleep(untilFailure)

			f.s.markFailed(errors.New("a flush has failed"))
			if err := f.s.AwaitWrites(); !errors.Is(err, ErrHung) {
				t.Errorf("AwaitWrites returns %v before the last commit", err)
			}

			held.resume <- nil
			time.Sleep(2 * engine.MonitorInterval)
			mustHaveValue(t, f.s, key("k"), "late")
			if err := f.s.AwaitWrites(); err != nil || f.s.Failed() == nil {
				t.Errorf("AwaitWrites returns %v after the last commit, and the failure is %v", err, f.s.Failed())
			}
		})
	}
}

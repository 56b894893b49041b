package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

// rewrittenKeys has the number of the last acknowledged write of each key. A value starts with that number.
type rewrittenKeys [200]atomic.Int64

func (*rewrittenKeys) key(i int) Key { return key(fmt.Sprintf("k%03d", i)) }

func (r *rewrittenKeys) rewrite(t *testing.T, s *Store, i int) {
	number := r[i].Load() + 1
	mustPut(t, s, r.key(i), replacingWrite(fmt.Sprint(number, " ", strings.Repeat("v", 10<<10))))
	r[i].Store(number)
}

func writeNumberOf(o vclock.Object) int64 {
	text, _, _ := strings.Cut(values(o), " ")
	number, _ := strconv.ParseInt(text, 10, 64) // A missing value has the number 0.
	return number
}

// checkGet returns an error unless an uncached lookup finds the last acknowledged write of a key, or a later write.
func (r *rewrittenKeys) checkGet(s *Store, i int) error {
	acknowledged := r[i].Load()
	s.cache.clear()

	o, err := s.Get(r.key(i))
	if err != nil || writeNumberOf(o) < acknowledged {
		return fmt.Errorf("key %d has write %d instead of %d; error: %v", i, writeNumberOf(o), acknowledged, err)
	}
	return nil
}

// checkScan returns an error unless a scan finds all keys, and the last acknowledged write of one key.
func (r *rewrittenKeys) checkScan(s *Store, i int) error {
	acknowledged := r[i].Load()

	var keys int
	var found int64
	err := s.Scan(Scan{Partition: r.key(i).Partition, Visit: func(item Item) bool {
		keys++
		if item.Key == r.key(i) {
			found = writeNumberOf(item.Object)
		}
		return item.Err == nil
	}})
	if err != nil || keys != len(r) || found < acknowledged {
		return fmt.Errorf("a scan has found %d keys, and write %d of key %d instead of %d; error: %v", keys, found, i, acknowledged, err)
	}
	return nil
}

// Reads overlap with flushes, with compactions, and with the deletion of their tables. The test runs in real time,
// because busy readers would stop a virtual clock.
func TestGuardLetsReadsOverlapWithCompactions(t *testing.T) {
	skipIfPatched(t)
	longtest.Heavy(t)
	seed := longtest.Seed(t)

	var compactions atomic.Int64
	s := openPlainLayout(t, smallConfig(t.TempDir()), func(o *badger.Options) {
		o.NumLevelZeroTables = 2
		o.BaseTableSize = 256 << 10
		o.BaseLevelSize = mib
		o.LevelSizeMultiplier = 2
		o.Logger = debugHook{o.Logger, compactionDone, func([]any) { compactions.Add(1) }}
	}).Store

	var keys rewrittenKeys
	for i := range keys {
		keys.rewrite(t, s, i)
	}

	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	for n, check := range []func(*Store, int) error{keys.checkGet, keys.checkGet, keys.checkScan} {
		random := rand.New(rand.NewPCG(seed, uint64(n+1)))
		readers.Go(func() {
			for ctx.Err() == nil {
				if err := check(s, random.IntN(len(keys))); err != nil {
					t.Error(err)
					stop()
				}
			}
		})
	}

	random := rand.New(rand.NewPCG(seed, 0))
	for ctx.Err() == nil && compactions.Load() < 20 {
		keys.rewrite(t, s, random.IntN(len(keys)))
	}

	if s.stats.corrupt.Load() > 0 || s.Failed() != nil {
		t.Errorf("the store has found %d corruptions, and its failure is %v", s.stats.corrupt.Load(), s.Failed())
	}
}

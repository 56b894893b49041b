package storage

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/storagetest"
)

// Two writers replace values of 8 MB and small values in turn, and the power fails before every third commit.
func TestPowerCutDuringUploads(t *testing.T) {
	longtest.Heavy(t)
	var (
		cfg     = largeValuesConfig(t.TempDir())
		seed    = longtest.Seed(t)
		h       = defaultHooks()
		commit  = h.Commit
		mu      sync.Mutex
		acks    = map[Key]string{}
		cuts    []powerCut
		copyErr error
	)
	cutPower := func() {
		mu.Lock()
		c := powerCut{dir: t.TempDir(), acks: maps.Clone(acks)}
		mu.Unlock()

		if len(c.acks) > 0 {
			cuts = append(cuts, c)
			copyErr = errors.Join(copyErr, storagetest.CrashCopy(cfg.Dir, c.dir, seed+uint64(len(cuts))))
		}
	}
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if at%3 == 0 {
			cutPower()
		}
		return commit(txn, at)
	}
	s := mustOpenHooked(t, cfg, h)

	var writers sync.WaitGroup
	for w := range 2 {
		writers.Go(func() {
			for i := range 10 {
				size := []int{valuesize.MaxLimit, 100}[i%2]
				k := key(fmt.Sprint(w, "-", size))
				number := fmt.Sprint(i, ":")
				if _, err := put(s, k, replacingWrite(number+repeated(size-len(number), "v"))); err != nil {
					t.Error(err)
					return
				}

				mu.Lock()
				acks[k] = number
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	mustClose(t, s)

	if errors.Is(copyErr, errors.ErrUnsupported) {
		t.Skip(copyErr)
	}
	if copyErr != nil || len(cuts) < 2 {
		t.Fatalf("%d copies, %v", len(cuts), copyErr)
	}
	for i, c := range cuts {
		if n := c.lost(t, Fsync); n > 0 {
			t.Errorf("power cut %d lost %d of %d acknowledged values", i, n, len(c.acks))
		}
	}
}

// The concurrent values alone are larger than the disk.
func TestFullDiskDuringUploads(t *testing.T) {
	longtest.Heavy(t)
	cfg := largeValuesConfig(mountSmallDisk(t))
	cfg.MemTableBytes = minMemTableBytes
	cfg.MaxLargeQueueBytes = 2 * fullDiskBytes
	s := mustOpen(t, cfg)
	value := randomValue(valuesize.MaxLimit)
	mustPut(t, s, key("first file"), uploadOf(0, value))

	var mu sync.Mutex
	var acknowledged []Key
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			for i := 0; ; i++ {
				k := key(fmt.Sprint(w, "-", i))
				if _, err := put(s, k, uploadOf(i, value)); err != nil {
					if !errors.Is(err, ErrNoSpace) {
						t.Error(err)
					}
					return
				}

				mu.Lock()
				acknowledged = append(acknowledged, k)
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	if st := s.Stats(); st.FreeBytes < st.FloorBytes || len(acknowledged) < 2 {
		t.Errorf("after %d values, %d bytes are free, and the reserve is %d", len(acknowledged), st.FreeBytes, st.FloorBytes)
	}

	killed := t.TempDir()
	if err := storagetest.KillCopy(cfg.Dir, killed); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, largeValuesConfig(killed))
	for _, k := range acknowledged {
		if o := mustGet(t, s, k); o.Missing() || !bytes.Equal(o.Siblings[0].Value, value) {
			t.Errorf("the acknowledged value %s is lost", k.Name)
		}
	}
}

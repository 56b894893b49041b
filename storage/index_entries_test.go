package storage

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"unsafe"
	"weak"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

const wideEntryBytes = 8000

// wideRules gives the value "FROM TO" one large entry for each number from FROM up to TO. It measures
// how many bytes of those entries the store keeps in memory at once.
type wideRules struct {
	mu        sync.Mutex
	keys      []weak.Pointer[byte]
	made      int
	peakBytes int
}

func (*wideRules) Indexes() []IndexID { return []IndexID{wordIndex} }

func (r *wideRules) Entries(name string, o vclock.Object) IndexEntries {
	var from, to int
	if _, err := fmt.Sscan(values(o), &from, &to); err != nil {
		return nil // The record has no value.
	}

	return func(yield func(IndexEntry) bool) {
		for i := from; i < to && yield(r.newEntry(name, i)); i++ {
		}
	}
}

func (r *wideRules) newEntry(name string, number int) IndexEntry {
	key := fmt.Appendf(nil, "%-*s", wideEntryBytes, name+"="+strconv.Itoa(number))

	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = append(r.keys, weak.Make(&key[0]))
	if r.made++; r.made%200 == 0 {
		runtime.GC()
		r.keys = slices.DeleteFunc(r.keys, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
		r.peakBytes = max(r.peakBytes, len(r.keys)*wideEntryBytes)
	}
	return IndexEntry{Index: wordIndex, Key: unsafe.String(&key[0], len(key))}
}

// expect checks that the index has exactly the entries from from up to to for each name, and that they have not filled the memory.
func (r *wideRules) expect(t *testing.T, s *Store, from, to int, names ...string) {
	t.Helper()
	var got, want []string
	for _, name := range names {
		for i := from; i < to; i++ {
			want = append(want, fmt.Sprint(name, "=", i))
		}
	}
	slices.Sort(want)

	err := s.ScanIndex(wordIndex, "", "", func(key []byte, _ IndexReader) bool {
		got = append(got, strings.Clone(strings.TrimSpace(string(key))))
		return true
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the index has %d entries, want %d from %d on; error: %v", len(got), len(want), from, err)
	}
	if r.peakBytes > maxListedEntryBytes+mib {
		t.Fatalf("the store has kept %d bytes of entries in memory", r.peakBytes)
	}
}

func useWideRules(t *testing.T, s *Store) *wideRules {
	t.Helper()
	rules := new(wideRules)
	s.SetIndexer(rules)
	if err := s.SyncDerived(); err != nil {
		t.Fatal(err)
	}
	return rules
}

func TestEntriesOfOneRecordNeedLittleMemory(t *testing.T) {
	longtest.Heavy(t)
	for name, diskBytes := range map[string]int64{"with plenty of space": 1 << 40, "while the store counts entries": 200 * mib} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newFakeDisk(t, diskBytes)
				s := d.open(d.config())
				rules := useWideRules(t, s)

				mustMerge(t, s, key("k"), writtenBy(99, "0 1000"))
				rules.expect(t, s, 0, 1000, "k")

				o := replaceValue(t, s, "k", "100 1100")
				rules.expect(t, s, 100, 1100, "k")

				mustDrop(t, s, key("k"), o.Digest(), true)
				rules.expect(t, s, 0, 0)
			})
		})
	}
}

func TestEntriesOfOneBatchNeedLittleMemory(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 1<<40)
		s := d.open(d.config())
		rules := useWideRules(t, s)

		names := namesOf(numberedCopies(0, 99, ""))
		var puts sync.WaitGroup
		for _, name := range names {
			puts.Add(1)
			s.Put(Put{Key: key(name), Write: blindWrite("0 20"), Done: func(vclock.Object, error) { puts.Done() }})
		}
		puts.Wait()
		rules.expect(t, s, 0, 20, names...)
	})
}

func TestRecordWithManyEntriesIsNotIngested(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := mustOpen(t, ingestConfig(t.TempDir()))
		rules := useWideRules(t, s)

		mustIngest(t, s, []Copy{{Name: "few", Object: writtenBy(99, "0 2")}, {Name: "many", Object: writtenBy(99, "0 1000")}}, "many")
		rules.expect(t, s, 0, 2, "few")
	})
}

func TestIngestionYieldsToANewIndexWithManyEntries(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		s := mustOpen(t, ingestConfig(t.TempDir()))
		var rules *wideRules
		s.cfg.BeforeInstall = func() { rules = useWideRules(t, s) }

		copies := numberedCopies(0, 99, "0 10")
		mustIngest(t, s, copies, namesOf(copies)...)
		rules.expect(t, s, 0, 0)
		if !mustGet(t, s, key(copyName(0))).Missing() {
			t.Error("the store has a record without its entries")
		}
	})
}

package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSplitChunk(t *testing.T) {
	for _, tt := range []struct {
		keys, want   string
		coordinators int
	}{
		{"", "", 0},
		{"a1 a2", "a1 a2 | ", 1},
		{"a1 b1 a2 c1 a3 b2", "a1 a2 | a3 | b1 b2 | c1 | ", 3},
	} {
		var items []*loadItem
		for key := range strings.FieldsSeq(tt.keys) {
			items = append(items, &loadItem{key: key})
		}
		chunks, coordinators := splitChunk(items, 2, func(key string) string { return key[:1] })
		got := ""
		for _, chunk := range chunks {
			for _, i := range chunk {
				got += i.key + " "
			}
			got += "| "
		}
		if got != tt.want || coordinators != tt.coordinators {
			t.Errorf("%q: got %q with %d coordinators, want %q", tt.keys, got, coordinators, tt.want)
		}
	}
}

// The coordinator of a key changes when the client learns the routing table or the n_val, or when a member fails.
func TestRecordsOfAKeyKeepTheirOrderWhenTheCoordinatorChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls int
		var lines []int
		l := &Loader{Explain: error.Error, Clients: 4, Batch: 2, FromFile: true}
		l.coordinator = func(string) string { calls++; return fmt.Sprint(calls % 3) }
		l.store = func(_ context.Context, items []*loadItem) {
			time.Sleep(time.Duration(100-items[0].position.Line) * time.Second)
			for _, i := range items {
				if i.key == "k0" {
					lines = append(lines, i.position.Line)
				}
			}
		}

		err := l.Run(t.Context(), newTestReader(t, strings.NewReader(strings.Repeat(numberedLines(0, 3), 10))))
		if err != nil || len(lines) != 10 || !slices.IsSorted(lines) {
			t.Errorf("the records of a key were stored in the order %v: %v", lines, err)
		}
	})
}

// With StopOnError, every record before the failed record is stored, although the records are not sent in file order.
func TestStopOnErrorStoresEarlierRecords(t *testing.T) {
	const lines, batch = 60, 4
	for _, invalid := range []bool{false, true} {
		for bad := 2; bad <= lines/2; bad++ {
			synctest.Test(t, func(t *testing.T) {
				var file strings.Builder
				for line := 1; line <= lines; line++ {
					if invalid && line == bad {
						fmt.Fprintln(&file, `{"key":"no value"}`)
					} else {
						fmt.Fprintf(&file, `{"key":"%c%d","value":"v"}`+"\n", 'a'+line%3, line)
					}
				}
				stored := map[int]bool{}
				l := &Loader{Explain: error.Error, Clients: 1, Batch: batch, FromFile: true, StopOnError: true}
				l.coordinator = func(key string) string { return key[:1] }
				l.store = func(_ context.Context, items []*loadItem) {
					time.Sleep(time.Second)
					for _, i := range items {
						if stored[i.position.Line] = i.position.Line != bad; i.position.Line == bad {
							i.err = errors.New("rejected")
						}
					}
				}
				err := l.Run(t.Context(), newTestReader(t, strings.NewReader(file.String())))
				if err == nil || stored[lines] {
					t.Errorf("the load did not stop at line %d: %v", bad, err)
				}
				for line := 1; line < bad; line++ {
					if !stored[line] {
						t.Fatalf("the load ended with %q, but line %d is not stored (invalid record: %v)", err, line, invalid)
					}
				}
			})
		}
	}
}

// The loader reads several chunks at once. Those records must not end up in one chunk if they cannot be grouped, which
// happens at the end of the file and when the members become unreachable.
func TestChunksKeepTheirSizeLimit(t *testing.T) {
	const lines, valueBytes = 36, chunkBytes / 8
	var file strings.Builder
	for line := range lines {
		fmt.Fprintf(&file, `{"key":"%02d","value":"%s"}`+"\n", line, strings.Repeat("v", valueBytes))
	}
	for _, members := range []byte{2, 5} {
		l := &Loader{Explain: error.Error, Clients: 1, Batch: 100, FromFile: true}
		l.coordinator = func(key string) string {
			if key >= "08" {
				return ""
			}
			return fmt.Sprint(key[1] % members)
		}
		stored := 0
		l.store = func(_ context.Context, items []*loadItem) {
			if stored += len(items); len(items)*valueBytes > chunkBytes {
				t.Errorf("%d members: a chunk has %d KiB of values", members, len(items)*valueBytes>>10)
			}
		}
		if err := l.Run(t.Context(), newTestReader(t, strings.NewReader(file.String()))); err != nil || stored != lines {
			t.Errorf("%d members: stored %d records: %v", members, stored, err)
		}
	}
}

func TestBatchesGrowOnlyInAFastLoad(t *testing.T) {
	l := Loader{Clients: 8, Batch: 100, GrowBatches: true}
	for name, tc := range map[string]struct {
		stored  int64
		elapsed time.Duration
		want    int
	}{
		"start":         {0, 0, 100},
		"initial burst": {800, time.Millisecond, 100},
		"rate limit":    {12_000, time.Minute, 100},
		"moderate":      {120_000, time.Minute, 250},
		"fast":          {1_200_000, time.Minute, 500},
	} {
		synctest.Test(t, func(t *testing.T) {
			l.recentlyDone, l.recentSince = tc.stored, time.Now().Add(-tc.elapsed)
			if got := l.batchSize(); got != tc.want {
				t.Errorf("%s: the batch size is %d, want %d", name, got, tc.want)
			}
		})
	}
	l.GrowBatches, l.recentlyDone, l.recentSince = false, 1_000_000, time.Now()
	if got := l.batchSize(); got != 100 {
		t.Errorf("a fixed batch size has changed to %d", got)
	}
}

func TestBatchesShrinkWhileTheClusterIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sizes []int
		l := &Loader{Explain: error.Error, Clients: 1, Batch: 100, GrowBatches: true, FromFile: true}
		l.store = func(_ context.Context, items []*loadItem) {
			if len(sizes) >= 30 && len(sizes) < 35 {
				time.Sleep(time.Duration(len(items)) * 20 * time.Millisecond)
			}
			sizes = append(sizes, len(items))
		}
		if _, err := runLoader(t, t.Context(), l, 25_000); err != nil {
			t.Fatal(err)
		}
		if before, during, after := sizes[29], sizes[33], sizes[len(sizes)-2]; before != 500 || during != 100 || after != 500 {
			t.Errorf("the batch sizes before, during and after the slowdown are %d, %d and %d, want 500, 100 and 500", before, during, after)
		}
	})
}

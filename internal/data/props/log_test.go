package props

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

// fakeDisk holds the document and the log that a table has saved.
type fakeDisk struct {
	document, log []byte
	written       int
	torn          int // bytes of the next line that are written before an error; -1 for no error
}

var errDisk = errors.New("disk error")

func (d *fakeDisk) config(node string) Config {
	cfg := config(node, func(document []byte) error {
		d.document, d.log, d.written = document, nil, d.written+len(document)
		return nil
	})
	cfg.Append = func(line []byte) error {
		if d.torn >= 0 {
			line = line[:min(d.torn, len(line))]
		}
		d.log, d.written = append(d.log, line...), d.written+len(line)
		if d.torn >= 0 {
			d.torn = -1
			return errDisk
		}
		return nil
	}
	cfg.Log = bytes.Clone(d.log)
	return cfg
}

func (d *fakeDisk) open(t testing.TB) *Table {
	t.Helper()
	table, err := NewTable(d.config("n1"), d.document)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// After any sequence of changes, merges, checkpoints and failed writes, the saved state equals the
// state that readers see.
func TestSavedStateMatchesVisibleSet(t *testing.T) {
	longtest.Heavy(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	d := &fakeDisk{torn: -1}
	table := d.open(t)
	other, _ := newTable(t, "n2")
	appended, folded := 0, 0
	for i := range 1500 {
		bucket := fmt.Sprint("b", rnd.IntN(100))
		before := len(d.log)
		what := rnd.IntN(40)
		switch what {
		case 0:
			table = d.open(t)
		case 1:
			if err := table.Checkpoint(); err != nil || len(d.log) > 0 {
				t.Fatalf("folded: %v, and %d bytes of the log are left", err, len(d.log))
			}
		case 2:
			apply(t, other, bucket, `{"props":{"r":1}}`)
			merge(t, table, other.Set().Encode())
		case 3:
			d.torn = rnd.IntN(300)
			_, err := table.Apply(parse(t, bucket, `{"props":{"pr":1}}`))
			if d.torn = -1; err != nil && !errors.Is(err, errDisk) {
				t.Fatal(err)
			}
			if err != nil && rnd.IntN(2) == 0 {
				table = d.open(t) // The unacknowledged change may or may not be there.
			} else {
				apply(t, table, bucket, `{"props":{"pw":1}}`)
			}
		case 4:
			if _, err := table.Apply(ResetChange("", bucket)); err != nil {
				t.Fatal(err)
			}
		default:
			apply(t, table, bucket, fmt.Sprintf(`{"props":{"w":%d}}`, i%3+1))
		}
		if len(d.log) > before {
			appended++
		} else if len(d.log) < before {
			folded++
		}
		if (what < 5 || i%20 == 0) && d.open(t).Set().Digest() != table.Set().Digest() {
			t.Fatalf("step %d: the disk has another document than readers see", i)
		}
		if limit := max(minLogBytes, len(d.document)); len(d.log) > limit {
			t.Fatalf("the log has %d bytes, the limit is %d", len(d.log), limit)
		}
	}
	if appended < 1000 || folded < 20 {
		t.Errorf("%d changes went to the log, %d emptied it: the test shows nothing", appended, folded)
	}
}

// With many buckets, a change writes little more than its own bucket.
func TestChangesDoNotWriteEverything(t *testing.T) {
	d := &fakeDisk{torn: -1}
	table := d.open(t)
	for i := range 2000 {
		apply(t, table, fmt.Sprint("bucket", i), `{"props":{"w":1,"r":1,"pw":1}}`)
	}
	if all := table.Set().Stats().Bytes; d.written > 3*all {
		t.Errorf("%d bytes written for a document of %d", d.written, all)
	}
}

// The last line may be torn at any position. A power failure cannot cause other corruption, which
// is rejected.
func TestTornAndCorruptLog(t *testing.T) {
	d := &fakeDisk{torn: -1}
	table := d.open(t)
	apply(t, table, "a", `{"props":{"w":1}}`)
	first, one := len(d.log), table.Set().Digest()
	apply(t, table, "b", `{"props":{"w":1}}`)
	whole, both := d.log, table.Set().Digest()
	for cut := first; cut <= len(whole); cut++ {
		want := one
		if cut == len(whole) {
			want = both
		}
		for _, rest := range []string{"", "\x00\x00"} {
			d.log = append(bytes.Clone(whole[:cut]), rest...)
			if got := d.open(t).Set().Digest(); got != want {
				t.Errorf("cut at %d of %d, then %q: digest %x, want %x", cut, len(whole), rest, got, want)
			}
		}
	}
	for i := range len(whole) - 1 { // Skip the final newline, without which the last line counts as torn.
		d.log = bytes.Clone(whole)
		d.log[i] ^= 4
		if _, err := NewTable(d.config("n1"), nil); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a flipped bit at %d: %v", i, err)
		}
	}
}

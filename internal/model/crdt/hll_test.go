package crdt

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"testing"

	"github.com/cespare/xxhash/v2"
)

func newSketch(precision int) sketch { return sketch{precision, make([]uint8, 1<<precision)} }

// addNumbers adds the decimal numbers from up to to-1.
func (s sketch) addNumbers(from, to int) sketch {
	var text []byte
	for i := from; i < to; i++ {
		text = strconv.AppendInt(text[:0], int64(i), 10)
		s.addHash(xxhash.Sum64(text))
	}
	return s
}

func TestEstimateIsWithinFourStandardErrors(t *testing.T) {
	for _, precision := range []int{MinPrecision, 7, 10, DefaultPrecision, MaxPrecision} {
		s, added, worst := newSketch(precision), 0, 0.0
		standardError := 1.04 / math.Sqrt(float64(len(s.registers)))
		for n := 1; added < 1_000_000; n = min(n+n/2+1, 1_000_000) {
			s, added = s.addNumbers(added, n), n
			difference := math.Abs(float64(s.estimate() - int64(n)))
			// Two of a few elements can fall into one register, which is an error of 1.
			if difference > max(1, 4*standardError*float64(n)) || precision >= DefaultPrecision && n <= 20 && difference > 0 {
				t.Errorf("precision %d: the estimate for %d elements is %d", precision, n, s.estimate())
			}
			worst = max(worst, difference/float64(n))
		}
		t.Logf("precision %d: the worst error is %.2f%%, and the standard error is %.2f%%", precision, 100*worst, 100*standardError)
	}
}

func TestLoweringThePrecisionEqualsBuildingAtIt(t *testing.T) {
	for _, n := range []int{0, 1, 10, 300, 5000, 60_000} {
		for _, high := range []int{5, 11, MaxPrecision} {
			source := newSketch(high).addNumbers(0, n)
			if n == 10 {
				source.addHash(0) // This hash has the highest rank.
			}
			encoded := source.encode()
			if !isValidSketch(encoded) || len(encoded) > denseBytes(high) {
				t.Fatalf("%d elements at precision %d: the encoding has %d bytes or is invalid", n, high, len(encoded))
			}
			for _, low := range []int{MinPrecision, high - 1, high} {
				want := newSketch(low).addNumbers(0, n)
				if n == 10 {
					want.addHash(0)
				}
				if got := mergeSketches([]entry{{payload: encoded}}, low); !bytes.Equal(got.registers, want.registers) {
					t.Errorf("%d elements: the registers differ after lowering the precision from %d to %d", n, high, low)
				}
			}
		}
	}
}

func TestSaturatedSketchHasAnEstimate(t *testing.T) {
	s := newSketch(MinPrecision)
	for i := range s.registers {
		s.addHash(uint64(i) << (64 - MinPrecision))
	}
	if got := s.estimate(); got != 1<<62 || !isValidSketch(s.encode()) {
		t.Errorf("the estimate is %d, and the encoding is %x", got, s.encode())
	}
}

func TestSketchesMergeAtTheLowestPrecision(t *testing.T) {
	a, b, whole := newReplicas(t, HLL)
	whole.apply(addAll(0, 3000), withPrecision(10))
	want := whole.read().Sketch()
	a.apply(addAll(0, 2000))
	b.apply(addAll(1000, 3000), withPrecision(10))
	merged := newReplica(t, HLL, 4)
	for _, r := range []*testReplica{b, a} {
		merged.apply(fmt.Sprintf(`{"merge":%q}`, base64.StdEncoding.EncodeToString(r.read().Sketch())))
	}
	b.merge(a)
	a.apply(addAll(2000, 3000), withPrecision(10))
	whole.apply(addAll(0, 1), withPrecision(MaxPrecision))
	for name, r := range map[string]*testReplica{"lowered": a, "siblings": b, "merge operations": merged, "never raised": whole} {
		if got := r.read().Sketch(); !bytes.Equal(got, want) {
			t.Errorf("%s: the sketch differs, and has the precision %d", name, got[0])
		}
	}
}

func TestMergeDoesNotLowerThePrecisionOfASketch(t *testing.T) {
	merge := fmt.Sprintf(`{"merge":%q}`, base64.StdEncoding.EncodeToString(newSketch(MinPrecision).addNumbers(0, 1).encode()))
	exact, empty, _ := newReplicas(t, HLL)
	exact.apply(addAll(0, 20))
	exact.wantRejected(ErrInvalid, "from 14 to 4", merge)
	exact.apply(merge, withPrecision(MinPrecision))

	if !newUpdate(t, HLL, merge).ShouldReadFirst(empty.record.Object) {
		t.Error("a replica without the key does not look for a sketch on the other replicas")
	}
	empty.apply(merge) // A load of an export does this.
	empty.apply(merge)
}

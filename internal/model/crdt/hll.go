package crdt

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
)

// sketch is a HyperLogLog sketch with 2^precision registers. The first bits of an element's 64-bit xxHash select a
// register. The register holds the highest rank among its elements, which is the position of the first 1 in their
// remaining bits.
//
// The encoding starts with the precision. The dense form then has 6 bits for each register. The sparse form is used
// while it is shorter. It has a varint for each register that is not 0, which holds the gap since the previous such
// register and the rank.
type sketch struct {
	precision int
	registers []uint8
}

const (
	rankBits = 6
	rankMask = 1<<rankBits - 1
)

func denseBytes(precision int) int { return 1 + rankBits<<precision/8 }

// addHash adds the element with this hash.
func (s sketch) addHash(hash uint64) {
	rank := min(bits.LeadingZeros64(hash<<s.precision), 64-s.precision) + 1
	s.raise(int(hash>>(64-s.precision)), uint8(rank))
}

func (s sketch) raise(index int, rank uint8) { s.registers[index] = max(s.registers[index], rank) }

// mergeEncoded adds all elements of a valid encoded sketch whose precision is at least that of s.
func (s sketch) mergeEncoded(encoded []byte) {
	// At a lower precision, the last bits of a register's index become the first bits of the rank.
	dropped := int(encoded[0]) - s.precision
	scanSketch(encoded, func(index int, rank uint8) {
		if low := uint(index) & (1<<dropped - 1); low != 0 {
			s.raise(index>>dropped, uint8(dropped-bits.Len(low)+1))
		} else {
			s.raise(index>>dropped, uint8(dropped)+rank)
		}
	})
}

// scanSketch calls visit for each register of an encoded sketch that is not 0, and reports whether the encoding is valid.
func scanSketch(encoded []byte, visit func(index int, rank uint8)) bool {
	if len(encoded) == 0 || encoded[0] < MinPrecision || encoded[0] > MaxPrecision {
		return false
	}
	precision, body := int(encoded[0]), encoded[1:]
	maxRank := uint8(65 - precision)
	if len(encoded) == denseBytes(precision) {
		for index := range 1 << precision {
			group := body[index/4*3:]
			rank := uint8((uint(group[0])<<16|uint(group[1])<<8|uint(group[2]))>>(18-index%4*rankBits)) & rankMask
			if rank > maxRank {
				return false
			}
			if rank > 0 {
				visit(index, rank)
			}
		}
		return true
	}
	r := newDecoder(body)
	for index := -1; r.Len() > 0; {
		word := r.Uint(1<<(MaxPrecision+rankBits) - 1)
		rank := uint8(word & rankMask)
		if index += int(word>>rankBits) + 1; rank == 0 || rank > maxRank || index >= 1<<precision {
			return false
		}
		visit(index, rank)
	}
	return true
}

func isValidSketch(encoded []byte) bool { return scanSketch(encoded, func(int, uint8) {}) }

func (s sketch) encode() []byte {
	b, previous := []byte{byte(s.precision)}, -1
	for index, rank := range s.registers {
		if rank == 0 {
			continue
		}
		b, previous = binary.AppendUvarint(b, uint64(index-previous-1)<<rankBits|uint64(rank)), index
		if len(b) >= denseBytes(s.precision) {
			return s.appendDense(b[:1])
		}
	}
	return b
}

func (s sketch) appendDense(b []byte) []byte {
	for r := s.registers; len(r) > 0; r = r[4:] {
		b = append(b, r[0]<<2|r[1]>>4, r[1]<<4|r[2]>>2, r[2]<<6|r[3])
	}
	return b
}

// mergeSketches returns the union of the sketches in the entries, at the lowest of their precisions and maxPrecision.
func mergeSketches(entries []entry, maxPrecision int) sketch {
	s := sketch{precision: lowestPrecision(entries, maxPrecision)}
	s.registers = make([]uint8, 1<<s.precision)
	for _, e := range entries {
		s.mergeEncoded(e.payload)
	}
	return s
}

// CoarseMerge returns the lowest precision among the sketches that the update merges, and whether that precision is
// below the bucket's.
func (u *Update) CoarseMerge() (precision int, isCoarse bool) {
	precision = u.maxPrecision()
	if u.typ == HLL && !u.IsDelete() {
		for _, encoded := range u.writes[0].sketches {
			precision = min(precision, int(encoded[0]))
		}
	}
	return precision, precision < u.maxPrecision()
}

func (u *Update) maxPrecision() int { return cmp.Or(u.Precision, DefaultPrecision) }

// checkPrecision rejects a merge that would lower the precision of the sketch in old, because nothing can raise it again.
func (u *Update) checkPrecision(old []entry) error {
	merged, _ := u.CoarseMerge()
	if own := lowestPrecision(old, u.maxPrecision()); len(old) > 0 && merged < own {
		return newError(ErrInvalid, "the merge would permanently lower the precision of this sketch from %d to %d, so nothing was changed; "+
			"merge both sketches into a key of a bucket with hll_precision=%[2]d instead", own, merged)
	}
	return nil
}

func lowestPrecision(entries []entry, limit int) int {
	for _, e := range entries {
		limit = min(limit, int(e.payload[0]))
	}
	return limit
}

// addToSketch returns the payload that replaces the entries of a sketch after the write w.
func addToSketch(old []entry, w *write, maxPrecision int) []byte {
	parts := append([]entry(nil), old...)
	for _, encoded := range w.sketches {
		parts = append(parts, entry{payload: encoded})
	}
	s := mergeSketches(parts, maxPrecision)
	for _, hash := range w.hashes {
		s.addHash(hash)
	}
	return s.encode()
}

// estimate returns the number of distinct elements. It uses the improved estimator of Otmar Ertl ("New cardinality
// estimation algorithms for HyperLogLog sketches", 2017), which needs no tables of empirical corrections.
func (s sketch) estimate() int64 {
	var withRank [66]float64
	for _, rank := range s.registers {
		withRank[rank]++
	}
	m, maxRank := float64(len(s.registers)), 65-s.precision
	sum := m * saturatedCorrection(1-withRank[maxRank]/m)
	for rank := maxRank - 1; rank > 0; rank-- {
		sum = (sum + withRank[rank]) / 2
	}
	sum += m * emptyCorrection(withRank[0]/m)
	return int64(math.Round(min(m*m/(2*math.Ln2*sum), 1<<62)))
}

// emptyCorrection is the paper's function sigma, for the share x of the registers that are 0.
func emptyCorrection(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	sum := x
	for weight, before := 1.0, -1.0; sum != before; weight *= 2 {
		x *= x
		before, sum = sum, sum+x*weight
	}
	return sum
}

// saturatedCorrection is the paper's function tau, for the share x of the registers that are below the highest rank.
func saturatedCorrection(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	sum := 1 - x
	for weight, before := 0.5, -1.0; sum != before; weight /= 2 {
		x = math.Sqrt(x)
		before, sum = sum, sum-(1-x)*(1-x)*weight
	}
	return sum / 3
}

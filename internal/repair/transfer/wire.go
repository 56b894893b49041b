package transfer

import (
	"encoding/binary"
	"errors"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
)

// ErrMalformed is wrapped by every decoding error.
var ErrMalformed = errors.New("transfer: malformed message")

const (
	// format begins each batch and each answer. Another number is another version of this protocol.
	format = 1

	// MaxBatchItems and MaxBatchBytes bound a batch. Together with its head a batch of small
	// objects fits in one frame of the transport.
	MaxBatchItems = 256
	MaxBatchBytes = 256 << 10

	headBytes    = 1 + 2*binary.MaxVarintLen64     // format, ring version, number of items
	minItemBytes = 1 + 1 + 1 + 1 + 3               // partition, n, two lengths, the empty object
	maxN         = 1 << 31                         // far above any real n, far below an overflow
	maxPause     = time.Minute                     // in an answer; real pauses are a few seconds
	maxText      = 512                             // bytes of an explanation
	itemOverhead = 4 * (binary.MaxVarintLen64 - 2) // the most that an item has around name and object
)

// itemBytes returns an upper bound of the encoded size of an item.
func itemBytes(it *cluster.Item) int { return itemOverhead + len(it.Name) + it.Object.Size() }

// nextBatch returns how many of the items go into the next batch (at least one, if there is one), and an
// upper bound of the batch's encoded size.
func nextBatch(items []cluster.Item) (n, size int) {
	size = headBytes
	for n < min(len(items), MaxBatchItems) {
		more := itemBytes(&items[n])
		if n > 0 && size+more > MaxBatchBytes {
			break
		}
		size += more
		n++
	}
	return n, size
}

// cost returns how many objects a batch counts as at both throttles: its items, or its size in
// units of 4 KiB if that is more.
func cost(items, size int) int { return max(items, (size+4<<10-1)/(4<<10)) }

// encodeBatch encodes items for a receiver with that ring version. size is a guess of the result's
// length.
func encodeBatch(version uint64, items []cluster.Item, size int) []byte {
	b := append(make([]byte, 0, size), format)
	b = binary.AppendUvarint(b, version)
	b = binary.AppendUvarint(b, uint64(len(items)))
	for i := range items {
		it := &items[i]
		b = binary.AppendUvarint(b, uint64(it.Partition))
		b = binary.AppendUvarint(b, uint64(max(it.N, 0)))
		b = binary.AppendUvarint(b, uint64(len(it.Name)))
		b = append(b, it.Name...)
		b = binary.AppendUvarint(b, uint64(it.Object.Size()))
		b = it.Object.Append(b)
	}
	return b
}

// decodeBatch decodes a batch. It accepts only what encodeBatch writes. The objects' values alias
// b. The error wraps [ErrMalformed].
func decodeBatch(b []byte) (version uint64, items []cluster.Item, err error) {
	d := wire.Read(b, ErrMalformed)
	if d.Uint(format) != format {
		d.Fail("unknown format")
	}
	version = d.Uint(1<<64 - 1)
	count := d.Uint(MaxBatchItems)
	if d.Err() == nil && (count == 0 || count > uint64(d.Len()/minItemBytes)) {
		d.Fail("%d items in %d bytes", count, d.Len())
	}
	if d.Err() != nil {
		return 0, nil, d.Err()
	}
	items = make([]cluster.Item, 0, count)
	for range count {
		it := cluster.Item{Partition: uint16(d.Uint(1<<16 - 1)), N: int(d.Uint(maxN)), Name: d.Text()}
		it.Object = cluster.ReadObject(&d, d.Bytes())
		items = append(items, it)
	}
	if err := d.End(); err != nil {
		return 0, nil, err
	}
	return version, items, nil
}

// outcome says what happened to one item.
type outcome uint8

const (
	failed  outcome = iota // the receiver's store has refused the item
	refused                // the receiver does not own the key
	stored                 // the receiver's store has the item

	outcomes // their number
)

// verdict says whether the receiver accepted a batch.
type verdict uint8

const (
	accepted  verdict = iota // accepted: see the items' outcomes
	busy                     // refused: too much is under way
	otherRing                // refused: the receiver has no ring, or another version of it

	verdicts // their number
)

// answer is the receiver's answer to a batch.
type answer struct {
	verdict verdict
	pause   time.Duration // whole milliseconds on the wire, rounded up
	version uint64        // of the receiver's ring; 0 if it has none
	items   []outcome     // of each item in order, if the batch was accepted
	text    string        // the first problem, for people; at most maxText bytes
}

func (a answer) encode() []byte {
	ms := (min(max(a.pause, 0), maxPause) + time.Millisecond - 1) / time.Millisecond
	text := a.text[:min(len(a.text), maxText)]
	b := append(make([]byte, 0, len(a.items)+len(text)+40), format, byte(a.verdict))
	b = binary.AppendUvarint(b, uint64(ms))
	b = binary.AppendUvarint(b, a.version)
	b = binary.AppendUvarint(b, uint64(len(a.items)))
	for _, o := range a.items {
		b = append(b, byte(o))
	}
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

// decodeAnswer decodes the answer to a batch of so many items. It accepts only what encode writes.
func decodeAnswer(b []byte, items int) (answer, error) {
	d := wire.Read(b, ErrMalformed)
	if d.Uint(format) != format {
		d.Fail("unknown format")
	}
	a := answer{verdict: verdict(d.Uint(uint64(verdicts) - 1))}
	a.pause = time.Duration(d.Uint(uint64(maxPause/time.Millisecond))) * time.Millisecond
	a.version = d.Uint(1<<64 - 1)
	raw := d.Bytes()
	text := d.Bytes()
	if len(text) > maxText {
		d.Fail("a text of %d bytes", len(text))
	}
	a.text = string(text)
	want := items
	if a.verdict != accepted {
		want = 0
	}
	if d.Err() == nil && len(raw) != want {
		d.Fail("%d outcomes for %d items", len(raw), want)
	}
	a.items = make([]outcome, 0, want)
	for _, o := range raw {
		if o >= byte(outcomes) {
			d.Fail("unknown outcome")
			break
		}
		a.items = append(a.items, outcome(o))
	}
	if err := d.End(); err != nil {
		return answer{}, err
	}
	return a, nil
}

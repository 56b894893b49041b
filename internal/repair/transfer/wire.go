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
	// formatVersion is the first byte of every batch and response, and identifies the version of
	// this protocol.
	formatVersion = 1

	// MaxBatchItems and MaxBatchBytes limit a batch. A batch of small objects, including its
	// header, fits into one frame of the transport.
	MaxBatchItems = 256
	MaxBatchBytes = 256 << 10

	headerBytes  = 1 + 2*binary.MaxVarintLen64     // format, ring version, number of items
	minItemBytes = 1 + 1 + 1 + 1 + 3               // partition, n, two lengths, the empty object
	maxN         = 1 << 31                         // far above any real n_val, and far below an overflow
	maxPause     = time.Minute                     // the longest pause in a response; real pauses are a few seconds
	maxText      = 512                             // the maximum length of a response's text
	itemOverhead = 4 * (binary.MaxVarintLen64 - 2) // the maximum size of an item without its name and object
)

// itemBytes returns an upper bound on the encoded size of an item.
func itemBytes(it *cluster.Item) int { return itemOverhead + len(it.Name) + it.Object.Size() }

// nextBatch returns how many of the items fit into the next batch, and an upper bound on the
// batch's encoded size. The first item always fits.
func nextBatch(items []cluster.Item) (n, size int) {
	size = headerBytes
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

// encodeBatch encodes items with the sender's ring version. size is a hint for the buffer's
// capacity.
func encodeBatch(version uint64, items []cluster.Item, size int) []byte {
	b := append(make([]byte, 0, size), formatVersion)
	b = binary.AppendUvarint(b, version)
	b = binary.AppendUvarint(b, uint64(len(items)))
	for i := range items {
		it := &items[i]
		b = binary.AppendUvarint(b, uint64(it.Partition))
		b = binary.AppendUvarint(b, uint64(max(it.N, 0)))
		b = wire.AppendBytes(b, it.Name)
		b = binary.AppendUvarint(b, uint64(it.Object.Size()))
		b = it.Object.Append(b)
	}
	return b
}

// decodeBatch decodes a batch. It accepts only what encodeBatch writes. The objects' values alias
// b. The error wraps [ErrMalformed].
func decodeBatch(b []byte) (version uint64, items []cluster.Item, err error) {
	return decodeBatchOf(b, MaxBatchItems)
}

// decodeBatchOf is like decodeBatch for a batch of at most maxItems items.
func decodeBatchOf(b []byte, maxItems uint64) (version uint64, items []cluster.Item, err error) {
	d := wire.Read(b, ErrMalformed)
	if d.Uint(formatVersion) != formatVersion {
		d.Fail("unknown format")
	}
	version = d.Uint(1<<64 - 1)
	count := d.Uint(maxItems)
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

// outcome is the result for one item of a batch.
type outcome uint8

const (
	itemFailed  outcome = iota // the receiver's store could not store the item
	itemRefused                // the receiver does not own the key
	itemStored                 // the receiver's store has the item

	numOutcomes
)

// batchStatus says whether the receiver accepted a batch.
type batchStatus uint8

const (
	batchAccepted  batchStatus = iota // the response has an outcome for each item
	batchBusy                         // the receiver is overloaded
	batchWrongRing                    // the receiver has no ring, or not the batch's version

	numBatchStatuses
)

// response is the receiver's response to a batch.
type response struct {
	status  batchStatus
	pause   time.Duration // rounded up to whole milliseconds on the wire
	version uint64        // the receiver's ring version, or 0 if it has no ring
	items   []outcome     // the outcome of each item, if the batch was accepted
	text    string        // a description of the first problem; truncated to maxText bytes
}

func (resp response) encode() []byte {
	ms := (min(max(resp.pause, 0), maxPause) + time.Millisecond - 1) / time.Millisecond
	text := resp.text[:min(len(resp.text), maxText)]
	b := append(make([]byte, 0, len(resp.items)+len(text)+40), formatVersion, byte(resp.status))
	b = binary.AppendUvarint(b, uint64(ms))
	b = binary.AppendUvarint(b, resp.version)
	b = binary.AppendUvarint(b, uint64(len(resp.items)))
	for _, o := range resp.items {
		b = append(b, byte(o))
	}
	return wire.AppendBytes(b, text)
}

// decodeResponse decodes the response to a batch with the given number of items. It accepts only
// what encode writes.
func decodeResponse(b []byte, items int) (response, error) {
	d := wire.Read(b, ErrMalformed)
	if d.Uint(formatVersion) != formatVersion {
		d.Fail("unknown format")
	}
	resp := response{status: batchStatus(d.Uint(uint64(numBatchStatuses) - 1))}
	resp.pause = time.Duration(d.Uint(uint64(maxPause/time.Millisecond))) * time.Millisecond
	resp.version = d.Uint(1<<64 - 1)
	raw := d.Bytes()
	text := d.Bytes()
	if len(text) > maxText {
		d.Fail("a text of %d bytes", len(text))
	}
	resp.text = string(text)
	want := items
	if resp.status != batchAccepted {
		want = 0
	}
	if d.Err() == nil && len(raw) != want {
		d.Fail("%d outcomes for %d items", len(raw), want)
	}
	resp.items = make([]outcome, 0, want)
	for _, o := range raw {
		if o >= byte(numOutcomes) {
			d.Fail("unknown outcome")
			break
		}
		resp.items = append(resp.items, outcome(o))
	}
	if err := d.End(); err != nil {
		return response{}, err
	}
	return resp, nil
}

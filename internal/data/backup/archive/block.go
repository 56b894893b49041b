package archive

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"cartwheel/internal/base/wire"
	"cartwheel/ring"
	"cartwheel/vclock"

	"github.com/klauspost/compress/zstd"
)

const (
	// MaxEntries limits the number of entries in a block.
	MaxEntries = 1024
	// MaxBytes limits the size of a frame and of an uncompressed block. Nodes cannot exchange a
	// larger object either.
	MaxBytes = 128 << 20
	// maxElements limits the total number of clock entries, siblings and metadata pairs in a block.
	maxElements = 1_000_000
	// OrdinaryBytes is the largest uncompressed size of a block, unless its last object has large
	// siblings.
	OrdinaryBytes = 3 * targetBlockBytes
	// targetBlockBytes is the size at which a block is full. The entry that reaches this size still
	// belongs to the block.
	targetBlockBytes = 1 << 20
	// maxNameBytes is the length of the longest name that a store accepts.
	maxNameBytes = 8 << 10
)

// Entry is an object together with its canonical name (see ring.Key.Name).
type Entry struct {
	Name   string
	Object vclock.Object
}

// NamePrefix returns the text with which an entry's name starts exactly if its key is in the bucket and starts with keyPrefix.
func NamePrefix(typ, bucket, keyPrefix string) string {
	return ring.Key{Type: typ, Bucket: bucket, Key: keyPrefix}.Name()
}

// validate returns an error if the entry's name is malformed or too long, or if its object has no
// vector clock.
func (e Entry) validate() error {
	if _, err := ring.ParseName(e.Name); err != nil || len(e.Name) > maxNameBytes {
		return fmt.Errorf("%.80q is not a valid key name", e.Name)
	}
	if e.Object.Missing() {
		return fmt.Errorf("the object %.80q has no vector clock", e.Name)
	}
	return nil
}

// Batch collects the entries of one block.
type Batch struct {
	Entries []Entry
	bytes   int // upper bound of the encoded size
}

// Add appends an entry to the batch without copying its contents.
func (b *Batch) Add(e Entry) {
	b.Entries = append(b.Entries, e)
	b.bytes += len(e.Name) + e.Object.Size() + 8
}

// Full reports whether the batch has reached the limits of a block.
func (b *Batch) Full() bool { return len(b.Entries) >= MaxEntries || b.bytes >= targetBlockBytes }

// Append appends the uncompressed encoding of the entries to dst.
func (b *Batch) Append(dst []byte) []byte {
	dst = slices.Grow(dst, b.bytes)
	for _, e := range b.Entries {
		dst = e.Object.Append(wire.AppendUint(wire.AppendBytes(dst, e.Name), e.Object.Size()))
	}
	return dst
}

// DecodeEntries decodes the output of [Batch.Append]. The values alias b. Errors wrap [ErrCorrupt].
func DecodeEntries(b []byte) ([]Entry, error) { return decodeEntries(b, math.MaxInt) }

// decodeEntries is like DecodeEntries, but fails if the objects together have more than budget
// clock entries, siblings and metadata pairs.
func decodeEntries(b []byte, budget int) (entries []Entry, err error) {
	r := wire.Read(b, ErrCorrupt)
	for r.Len() > 0 && len(entries) < MaxEntries {
		e := Entry{Name: r.Text()}
		if e.Object, err = vclock.DecodeObjectWithin(r.Bytes(), &budget); err == nil {
			err = e.validate()
		}
		if budget < 0 {
			return nil, errors.New("a block has more than 1,000,000 siblings, clock entries and metadata entries, which is the limit")
		}
		if err != nil {
			r.Fail("%v", err)
		}
		entries = append(entries, e)
	}
	return entries, r.End()
}

// Block is a compressed batch of entries from one partition.
type Block struct {
	ReapEpoch uint64 // the partition's reap epoch before the entries were read
	Count     int
	Packed    []byte
}

// UnpackedBytes returns the uncompressed size that the block declares, without decompressing it.
// [Codec.Unpack] allocates no more than this size. For a block that declares no size, as zstd does
// for very small blocks, it returns OrdinaryBytes.
func (b Block) UnpackedBytes() uint64 {
	var h zstd.Header
	if h.Decode(b.Packed) != nil || !h.HasFCS {
		return OrdinaryBytes
	}
	return h.FrameContentSize
}

// Codec compresses and decompresses blocks. The zero value is ready for use, and allocates its
// buffers on first use. A Codec is safe for concurrent use and starts no goroutines.
type Codec struct {
	once    sync.Once
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	err     error
}

// initOnce creates the zstd encoder and decoder at its first call. Every call returns the error of
// that attempt.
func (c *Codec) initOnce() error {
	c.once.Do(func() {
		const concurrency = 2 // More would take CPU time from client requests.
		c.encoder, c.err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(concurrency),
			zstd.WithWindowSize(targetBlockBytes))
		if c.err == nil {
			c.decoder, c.err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(concurrency), zstd.WithDecoderMaxMemory(MaxBytes),
				zstd.WithDecodeAllCapLimit(true))
		}
	})
	return c.err
}

// Pack compresses a non-empty batch into a block. It fails if the batch is larger than MaxBytes.
func (c *Codec) Pack(b *Batch, reapEpoch uint64) (Block, error) {
	if err := c.initOnce(); err != nil {
		return Block{}, err
	}
	if b.bytes > MaxBytes {
		return Block{}, fmt.Errorf("the object %.80q is too large for a block of %d bytes", b.Entries[len(b.Entries)-1].Name, MaxBytes)
	}
	return Block{ReapEpoch: reapEpoch, Count: len(b.Entries), Packed: c.encoder.EncodeAll(b.Append(nil), make([]byte, 0, b.bytes))}, nil
}

// Unpack decompresses and decodes a block. It fails if the block is corrupt or exceeds a size
// limit.
func (c *Codec) Unpack(b Block) ([]Entry, error) {
	if err := c.initOnce(); err != nil {
		return nil, err
	}
	size := b.UnpackedBytes()
	if size > MaxBytes {
		return nil, fmt.Errorf("a block unpacks to %d bytes, but the limit is %d MiB", size, MaxBytes>>20)
	}
	// The buffer's capacity limits the output. Try a small buffer first, so that a small block
	// without a declared size does not allocate a large one.
	const smallBytes, slack = 1 << 10, 64
	plain, err := c.decoder.DecodeAll(b.Packed, make([]byte, 0, min(size, smallBytes)+slack))
	if err != nil && size > smallBytes {
		plain, err = c.decoder.DecodeAll(b.Packed, make([]byte, 0, size+slack))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: could not unpack a block within its limit of %d bytes: %w", ErrCorrupt, size, err)
	}
	entries, err := decodeEntries(plain, maxElements)
	if err == nil && len(entries) != b.Count {
		err = fmt.Errorf("%w: a block has %d objects instead of %d", ErrCorrupt, len(entries), b.Count)
	}
	return entries, err
}

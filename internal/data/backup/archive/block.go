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
	// MaxEntries bounds the entries of a block.
	MaxEntries = 1024
	// MaxBytes bounds a frame, and a block once it is unpacked. No larger object can travel between nodes.
	MaxBytes = 128 << 20
	// maxElements bounds the clock entries, siblings and metadata pairs of all objects in a block.
	maxElements = 1_000_000
	// OrdinaryBytes is the size up to which a block unpacks unless it ends with an object that has large siblings.
	OrdinaryBytes = 3 * fullBytes
	// fullBytes ends a block. The entry that reaches it is still a part of the block.
	fullBytes = 1 << 20
	// maxName is the longest name that a store takes.
	maxName = 8 << 10
)

// Entry is an object under its canonical name.
type Entry struct {
	Name   string
	Object vclock.Object
}

func (e Entry) check() error {
	if _, err := ring.ParseName(e.Name); err != nil || len(e.Name) > maxName {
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
	bytes   int // at least the length of the encoding
}

// Add keeps an entry, and shares its memory.
func (b *Batch) Add(e Entry) {
	b.Entries = append(b.Entries, e)
	b.bytes += len(e.Name) + e.Object.Size() + 8
}

// Full reports whether nothing more may be added.
func (b *Batch) Full() bool { return len(b.Entries) >= MaxEntries || b.bytes >= fullBytes }

// Append appends the encoding of the entries.
func (b *Batch) Append(dst []byte) []byte {
	dst = slices.Grow(dst, b.bytes)
	for _, e := range b.Entries {
		dst = e.Object.Append(wire.AppendUint(wire.AppendBytes(dst, e.Name), e.Object.Size()))
	}
	return dst
}

// DecodeEntries reads what [Batch.Append] writes. Values share the memory of b. Errors wrap [ErrDamaged].
func DecodeEntries(b []byte) ([]Entry, error) { return decodeEntries(b, math.MaxInt) }

func decodeEntries(b []byte, budget int) (entries []Entry, err error) {
	r := wire.Read(b, ErrDamaged)
	for r.Len() > 0 && len(entries) < MaxEntries {
		e := Entry{Name: r.Text()}
		if e.Object, err = vclock.DecodeObjectWithin(r.Bytes(), &budget); err == nil {
			err = e.check()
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

// Block is some entries, compressed.
type Block struct {
	Reap   uint64 // the reap number of their partition, before they were read
	Count  int
	Packed []byte
}

// UnpackedBytes returns the size that the block declares for its content, without unpacking it. [Codec.Unpack] allocates
// no more than that. zstd omits the size of a very small block, and then the result is OrdinaryBytes.
func (b Block) UnpackedBytes() uint64 {
	var h zstd.Header
	if h.Decode(b.Packed) != nil || !h.HasFCS {
		return OrdinaryBytes
	}
	return h.FrameContentSize
}

// Codec packs and unpacks blocks. The zero Codec is ready, and takes no memory until it is used. It is safe for concurrent
// use and has no goroutine.
type Codec struct {
	once    sync.Once
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	err     error
}

func (c *Codec) open() error {
	c.once.Do(func() {
		const atOnce = 2 // more would take the processors from a node's clients
		c.encoder, c.err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(atOnce),
			zstd.WithWindowSize(fullBytes))
		if c.err == nil {
			c.decoder, c.err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(atOnce), zstd.WithDecoderMaxMemory(MaxBytes),
				zstd.WithDecodeAllCapLimit(true))
		}
	})
	return c.err
}

// Pack makes a block of a batch that is not empty.
func (c *Codec) Pack(b *Batch, reap uint64) (Block, error) {
	if err := c.open(); err != nil {
		return Block{}, err
	}
	if b.bytes > MaxBytes {
		return Block{}, fmt.Errorf("the object %.80q is too large for a block of %d bytes", b.Entries[len(b.Entries)-1].Name, MaxBytes)
	}
	return Block{Reap: reap, Count: len(b.Entries), Packed: c.encoder.EncodeAll(b.Append(nil), make([]byte, 0, b.bytes))}, nil
}

// Unpack returns the entries of a block.
func (c *Codec) Unpack(b Block) ([]Entry, error) {
	if err := c.open(); err != nil {
		return nil, err
	}
	size := b.UnpackedBytes()
	if size > MaxBytes {
		return nil, fmt.Errorf("a block unpacks to %d bytes, but the limit is %d MiB", size, MaxBytes>>20)
	}
	// The capacity limits the output. The first attempt saves a large buffer for the small blocks that declare no size.
	const smallBytes, slack = 1 << 10, 64
	plain, err := c.decoder.DecodeAll(b.Packed, make([]byte, 0, min(size, smallBytes)+slack))
	if err != nil && size > smallBytes {
		plain, err = c.decoder.DecodeAll(b.Packed, make([]byte, 0, size+slack))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: unpack a block within its limit of %d bytes: %w", ErrDamaged, size, err)
	}
	entries, err := decodeEntries(plain, maxElements)
	if err == nil && len(entries) != b.Count {
		err = fmt.Errorf("%w: a block has %d objects instead of %d", ErrDamaged, len(entries), b.Count)
	}
	return entries, err
}

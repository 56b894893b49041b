package archive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

const (
	magicPrefix = "cartwheel backup "
	magic       = magicPrefix + "1\n"
	// magicPartial is the first line of an archive whose header has gaps.
	magicPartial = magicPrefix + "2\n"

	kindHeader, kindBlock, kindGaps, kindEnd = 'H', 'B', 'G', 'E'
)

// A Gap identifies a partition for which a backup may lack acknowledged writes.
type Gap struct {
	Partition int    `json:"partition"`
	Reason    string `json:"reason"` // explains to the user which owners could not be read, and why
}

// Header describes an archive. Only Cluster is required.
type Header struct {
	// UUID of the ring's realm, which the two sides of a split cluster share
	Cluster    string          `json:"cluster"`
	Time       time.Time       `json:"time,omitzero"`        // when the backup started
	Partitions int             `json:"partitions,omitempty"` // number of partitions in the cluster
	Bucket     []byte          `json:"bucket,omitempty"`     // common prefix of all names, if only one bucket was saved
	Properties json.RawMessage `json:"properties,omitempty"` // bucket properties, as encoded by package props
	Files      []uint32        `json:"files,omitempty"`      // in a manifest: the final checksum of each partition's file
	Digest     string          `json:"digest,omitempty"`     // changes whenever the partition's objects change; "" if unknown
	Next       []byte          `json:"next,omitempty"`       // in a page: the name after which the next page starts
	Gaps       []Gap           `json:"gaps,omitempty"`       // set in a partial backup; see also [Reader.Blocks]

	// Removed has the UUIDs of the members that the cluster had removed, which tell the sides of a split cluster apart. It is
	// nil if the writer did not record them, and empty if there were none.
	Removed []string `json:"removed,omitzero"`

	// MayMissWrites says that the members that could not be read were enough for a write quorum. Like Gaps, it
	// can also follow the blocks.
	MayMissWrites bool `json:"may_miss_writes,omitempty"`
}

// trailer is the optional payload of the end frame.
type trailer struct {
	MayMissWrites bool `json:"may_miss_writes"`
}

// firstLine returns the line that identifies a file as an archive. An archive whose header lists
// gaps has a different line, which marks it as partial.
func (h *Header) firstLine() string {
	if len(h.Gaps) > 0 {
		return magicPartial
	}
	return magic
}

func updateChecksum(sum uint32, b []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), b)
}

// Writer writes one archive. It is not safe for concurrent use, and must not be used after an
// error.
type Writer struct {
	w       io.Writer
	crc     uint32
	pending Batch
	codec   Codec
	trailer trailer
}

// NewWriter writes the first line and the header of an archive.
func NewWriter(to io.Writer, h Header) (*Writer, error) {
	header, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(to, h.firstLine()); err != nil {
		return nil, err
	}
	w := &Writer{w: to}
	return w, w.writeFrame(kindHeader, header, nil)
}

// Add validates an object and adds it to the current block, whose reap epoch is 0. It writes the
// block once the block is full. The caller must not modify the object before Close.
func (w *Writer) Add(name string, o vclock.Object) error {
	e := Entry{name, o}
	if err := e.validate(); err != nil {
		return err
	}
	if w.pending.Add(e); w.pending.Full() {
		return w.writePending()
	}
	return nil
}

// writePending writes the entries that Add has collected as one block.
func (w *Writer) writePending() error {
	if len(w.pending.Entries) == 0 {
		return nil
	}
	b, err := w.codec.Pack(&w.pending, 0)
	if err != nil {
		return err
	}
	w.pending = Batch{}
	return w.AddBlocks(b)
}

// AddBlocks writes blocks that are already compressed.
func (w *Writer) AddBlocks(blocks ...Block) error {
	for _, b := range blocks {
		if err := w.writeFrame(kindBlock, wire.AppendUint(wire.AppendUint(nil, b.ReapEpoch), b.Count), b.Packed); err != nil {
			return err
		}
	}
	return nil
}

// MarkMayMissWrites makes readers set Header.MayMissWrites, although the header has been written.
func (w *Writer) MarkMayMissWrites() { w.trailer.MayMissWrites = true }

// Close writes any pending entries and then the end frame, without which readers treat the archive
// as truncated. It does not sync or close the underlying file.
func (w *Writer) Close() error { return w.CloseWithGaps(nil) }

// CloseWithGaps is like Close, but marks the archive as partial if there are gaps.
func (w *Writer) CloseWithGaps(gaps []Gap) error {
	if err := w.writePending(); err != nil {
		return err
	}
	if len(gaps) > 0 {
		payload, err := json.Marshal(gaps)
		if err != nil {
			return err
		}
		if err := w.writeFrame(kindGaps, payload, nil); err != nil {
			return err
		}
	}
	return w.writeEnd()
}

func (w *Writer) writeEnd() error {
	if w.trailer == (trailer{}) {
		return w.writeFrame(kindEnd, nil, nil)
	}

	payload, err := json.Marshal(w.trailer)
	if err != nil {
		return err
	}
	return w.writeFrame(kindEnd, payload, nil)
}

// Flush writes all pending entries, and returns the end frame that would complete the archive at
// this point. It does not write that frame, so more entries may still be added.
func (w *Writer) Flush() (end []byte, err error) {
	if err := w.writePending(); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = (&Writer{w: &b, crc: w.crc, trailer: w.trailer}).Close()
	return b.Bytes(), err
}

// Checksum returns the checksum of the last frame that was written, which also covers all earlier
// frames.
func (w *Writer) Checksum() uint32 { return w.crc }

// writeFrame writes a frame whose payload is small followed by large. The payload has two parts so
// that the large part is not copied.
func (w *Writer) writeFrame(kind byte, small, large []byte) error {
	length := len(small) + len(large)
	if length > MaxBytes {
		return fmt.Errorf("a frame is limited to %d bytes, but this frame has %d", MaxBytes, length)
	}
	head := append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(length)), small...)
	w.crc = updateChecksum(updateChecksum(w.crc, head), large)
	for _, b := range [][]byte{head, large, binary.BigEndian.AppendUint32(nil, w.crc)} {
		if _, err := w.w.Write(b); err != nil {
			return err
		}
	}
	return nil
}

// Encode returns a complete archive with the given header and blocks.
func Encode(h Header, blocks ...Block) ([]byte, error) {
	var b bytes.Buffer
	w, err := NewWriter(&b, h)
	if err != nil {
		return nil, err
	}

	// A buffer that grew by doubling would allocate up to four times the size of a page.
	const frameAllowance = 64
	size := frameAllowance
	for _, block := range blocks {
		size += frameAllowance + len(block.Packed)
	}
	b.Grow(size)

	if err := w.AddBlocks(blocks...); err != nil {
		return nil, err
	}
	err = w.Close()
	return b.Bytes(), err
}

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
	family = "cartwheel backup "
	magic  = family + "1\n"
	// magicPartial begins an archive whose header has gaps.
	magicPartial = family + "2\n"

	kindHeader, kindBlock, kindGaps, kindEnd = 'H', 'B', 'G', 'E'
)

// A Gap names a partition of which acknowledged writes may be missing from a backup.
type Gap struct {
	Partition int    `json:"partition"`
	Reason    string `json:"reason"` // for people: which owners could not be read, and why
}

// Header says what an archive is. Only Cluster is required.
type Header struct {
	Cluster    string          `json:"cluster"`              // uuid of the ring's realm; reap numbers have a meaning only there
	Time       time.Time       `json:"time,omitzero"`        // at which the backup began
	Partitions int             `json:"partitions,omitempty"` // of the cluster
	Bucket     []byte          `json:"bucket,omitempty"`     // the beginning of all names, if only one bucket was saved
	Properties json.RawMessage `json:"properties,omitempty"` // the document of package props
	Files      []uint32        `json:"files,omitempty"`      // of a manifest: the last checksum of each partition's file
	Digest     string          `json:"digest,omitempty"`     // of a partition: the same while its objects are; "": not known
	Next       []byte          `json:"next,omitempty"`       // of a page: the name after which the next page begins
	Gaps       []Gap           `json:"gaps,omitempty"`       // of a partial backup; see also [Reader.Blocks]
}

// firstLine returns the line that begins an archive with this header.
func (h *Header) firstLine() string {
	if len(h.Gaps) > 0 {
		return magicPartial
	}
	return magic
}

func checksum(sum uint32, b []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), b)
}

// Writer writes one archive. It is not safe for concurrent use, and of no use after an error.
type Writer struct {
	w     io.Writer
	sum   uint32
	added Batch
	codec Codec
}

// NewWriter begins an archive.
func NewWriter(to io.Writer, h Header) (*Writer, error) {
	header, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(to, h.firstLine()); err != nil {
		return nil, err
	}
	w := &Writer{w: to}
	return w, w.frame(kindHeader, header, nil)
}

// Add writes an object with the reap number 0. The object must not be changed before Close.
func (w *Writer) Add(name string, o vclock.Object) error {
	e := Entry{name, o}
	if err := e.check(); err != nil {
		return err
	}
	if w.added.Add(e); w.added.Full() {
		return w.flush()
	}
	return nil
}

func (w *Writer) flush() error {
	if len(w.added.Entries) == 0 {
		return nil
	}
	b, err := w.codec.Pack(&w.added, 0)
	if err != nil {
		return err
	}
	w.added = Batch{}
	return w.AddBlocks(b)
}

// AddBlocks writes blocks as they are.
func (w *Writer) AddBlocks(blocks ...Block) error {
	for _, b := range blocks {
		if err := w.frame(kindBlock, wire.AppendUint(wire.AppendUint(nil, b.Reap), b.Count), b.Packed); err != nil {
			return err
		}
	}
	return nil
}

// Close ends the archive, which counts as cut off until then. The caller syncs and closes its file.
func (w *Writer) Close() error { return w.CloseWithGaps(nil) }

// CloseWithGaps is like Close, but marks the archive as partial if there are gaps.
func (w *Writer) CloseWithGaps(gaps []Gap) error {
	if err := w.flush(); err != nil {
		return err
	}
	if len(gaps) > 0 {
		payload, err := json.Marshal(gaps)
		if err != nil {
			return err
		}
		if err := w.frame(kindGaps, payload, nil); err != nil {
			return err
		}
	}
	return w.frame(kindEnd, nil, nil)
}

// Flush writes all that was added, and returns the bytes that would end the archive here. More may be added in their place.
func (w *Writer) Flush() (end []byte, err error) {
	if err := w.flush(); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = (&Writer{w: &b, sum: w.sum}).Close()
	return b.Bytes(), err
}

// Checksum returns that of the last frame.
func (w *Writer) Checksum() uint32 { return w.sum }

// frame writes a payload of two parts, so that the large one is not copied.
func (w *Writer) frame(kind byte, small, large []byte) error {
	length := len(small) + len(large)
	if length > MaxBytes {
		return fmt.Errorf("a frame is limited to %d bytes, but this frame has %d", MaxBytes, length)
	}
	head := append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(length)), small...)
	w.sum = checksum(checksum(w.sum, head), large)
	for _, b := range [][]byte{head, large, binary.BigEndian.AppendUint32(nil, w.sum)} {
		if _, err := w.w.Write(b); err != nil {
			return err
		}
	}
	return nil
}

// Encode returns a whole archive.
func Encode(h Header, blocks ...Block) ([]byte, error) {
	var b bytes.Buffer
	w, err := NewWriter(&b, h)
	if err != nil {
		return nil, err
	}
	if err := w.AddBlocks(blocks...); err != nil {
		return nil, err
	}
	err = w.Close()
	return b.Bytes(), err
}

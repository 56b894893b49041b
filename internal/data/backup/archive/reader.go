package archive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"cartwheel/internal/base/wire"
)

// ErrCorrupt is wrapped by the errors for an archive that was modified or truncated.
var ErrCorrupt = errors.New("the backup is corrupt")

const (
	// maxHeaderBytes limits the header and the list of gaps. It is four times the size limit for
	// the properties of all buckets.
	maxHeaderBytes = 32 << 20
	maxPartitions  = 1 << 16
)

// Reader reads one archive. It verifies the checksum of each frame before it returns the frame's
// contents.
type Reader struct {
	Header Header

	r      io.Reader
	offset int64 // number of bytes read
	crc    uint32
}

// NewReader reads and validates the archive's first line and header.
func NewReader(from io.Reader) (*Reader, error) {
	r := &Reader{r: from}
	first := make([]byte, len(magic))
	n, err := io.ReadFull(from, first)
	first, r.offset = first[:n], int64(n)
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return nil, err
	case n > 0 && n < len(magic) && strings.HasPrefix(magicPrefix, string(first[:min(n, len(magicPrefix))])):
		return nil, fmt.Errorf("%w: the data is truncated after %d bytes", ErrCorrupt, n)
	case !strings.HasPrefix(string(first), magicPrefix):
		more, _ := io.ReadAll(io.LimitReader(from, 512)) // A read error only makes the message less specific.
		return nil, notBackupError(append(first, more...))
	case first[n-1] == '\r':
		return nil, fmt.Errorf("%w: its line endings were converted as if it were text; copy it again in binary mode", ErrCorrupt)
	case string(first) != magic && string(first) != magicPartial:
		return nil, fmt.Errorf("the backup has format %q, "+
			"which requires a newer version of Cartwheel", strings.TrimSpace(string(first[len(magicPrefix):])))
	}
	kind, payload, err := r.readFrame()
	if err != nil {
		return nil, err
	}
	if kind == kindHeader {
		if r.Header, err = decodeHeader(payload); err != nil {
			return nil, err
		}
	}
	if r.Header.Cluster == "" {
		return nil, fmt.Errorf("%w: the header is missing or has no cluster id", ErrCorrupt)
	}
	if string(first) != r.Header.firstLine() { // No checksum covers the first line.
		return nil, fmt.Errorf("%w: the format version does not match the header", ErrCorrupt)
	}
	return r, nil
}

// notBackupError returns the error for a file that is not a backup. It guesses the actual format
// from head, the first bytes of the file.
func notBackupError(head []byte) error {
	const problem = "this is not a Cartwheel backup"
	text := bytes.TrimLeft(head, "\uFEFF \t\r\n")
	switch {
	case len(head) == 0:
		return errors.New(problem + ": it is empty")
	case bytes.HasPrefix(text, []byte("{")), bytes.HasPrefix(text, []byte("[")):
		return errors.New(problem + `: it is JSON; use "cartwheel load" for exports and other JSON files`)
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return errors.New(problem + `: it is UTF-16 text; use "cartwheel load" for JSON and CSV files`)
	case !bytes.ContainsFunc(head, func(r rune) bool { return r < '\t' }):
		return errors.New(problem + `: it is text; use "cartwheel load" for CSV and TSV files`)
	}
	return errors.New(problem + `: it is other binary data; unpack a compressed or archived backup first, or use "cartwheel load" for an export`)
}

// decodeHeader decodes the payload of a header frame.
func decodeHeader(payload []byte) (Header, error) {
	var h struct {
		Header
		Files partitionList[uint32] `json:"files"`
		Gaps  partitionList[Gap]    `json:"gaps"`
	}
	if err := json.Unmarshal(payload, &h); err != nil {
		return Header{}, fmt.Errorf("%w: decode the header: %w", ErrCorrupt, err)
	}
	h.Header.Files, h.Header.Gaps = h.Files, h.Gaps
	return h.Header, nil
}

// partitionList is a JSON array with at most one element for each partition.
type partitionList[T any] []T

// UnmarshalJSON stops decoding at maxPartitions, because the elements can take much more memory
// than their JSON text.
func (l *partitionList[T]) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		return json.Unmarshal(text, (*[]T)(l))
	}
	d := json.NewDecoder(bytes.NewReader(text))
	_, err := d.Token()
	for *l = nil; err == nil && d.More(); {
		if len(*l) == maxPartitions {
			return fmt.Errorf("a list in the backup has more than %d partitions, which is the limit", maxPartitions)
		}
		var element T
		err = d.Decode(&element)
		*l = append(*l, element)
	}
	return err
}

// Blocks calls visit for each remaining block, which visit may retain. It returns nil only if the
// whole archive is intact. Header.Gaps and Header.MayMissWrites are final only after that, because
// they can follow the blocks.
func (r *Reader) Blocks(visit func(Block) error) error {
	for {
		kind, payload, err := r.readFrame()
		if err != nil {
			return err
		}
		if kind == kindEnd {
			return r.readEnd(payload)
		}
		if kind == kindGaps {
			return r.readGapsAndEnd(payload)
		}
		fields := wire.Read(payload, ErrCorrupt)
		b := Block{ReapEpoch: fields.Uint(math.MaxUint64), Count: int(fields.Uint(MaxEntries)), Packed: fields.Rest()}
		if kind != kindBlock || fields.Err() != nil {
			return fmt.Errorf("%w: the frame before byte %d is not a data block", ErrCorrupt, r.offset)
		}
		if err := visit(b); err != nil {
			return err
		}
	}
}

// Checksum returns the checksum of the last frame that was read, which also covers all earlier
// frames.
func (r *Reader) Checksum() uint32 { return r.crc }

// readGapsAndEnd adds the gaps in a 'G' frame's payload to the header, and reads the end frame that
// must follow.
func (r *Reader) readGapsAndEnd(payload []byte) error {
	var gaps partitionList[Gap]
	if err := json.Unmarshal(payload, &gaps); err != nil {
		return fmt.Errorf("%w: decode the list of gaps: %w", ErrCorrupt, err)
	}
	r.Header.Gaps = append(r.Header.Gaps, gaps...)
	kind, payload, err := r.readFrame()
	if err != nil {
		return err
	}
	if kind != kindEnd {
		return fmt.Errorf("%w: unexpected frame after the list of gaps, before byte %d", ErrCorrupt, r.offset)
	}
	return r.readEnd(payload)
}

// readEnd adds the payload of the end frame to the header, and checks that nothing follows.
func (r *Reader) readEnd(payload []byte) error {
	if len(payload) > 0 {
		var t trailer
		if err := json.Unmarshal(payload, &t); err != nil {
			return fmt.Errorf("%w: decode the end marker: %w", ErrCorrupt, err)
		}
		r.Header.MayMissWrites = r.Header.MayMissWrites || t.MayMissWrites
	}
	return r.expectEOF()
}

func (r *Reader) expectEOF() error {
	switch _, err := io.ReadFull(r.r, make([]byte, 1)); {
	case err == nil:
		return fmt.Errorf("%w: unexpected data after the end marker at byte %d", ErrCorrupt, r.offset)
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}

// readFrame reads the next frame and verifies its checksum.
func (r *Reader) readFrame() (kind byte, payload []byte, err error) {
	start := r.offset
	head, err := r.readBytes(5)
	if err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	limit := uint32(maxHeaderBytes)
	if head[0] == kindBlock {
		limit = MaxBytes
	}
	if length > limit {
		return 0, nil, fmt.Errorf("%w: the frame at byte %d has a length of %d bytes, but the limit is %d MiB", ErrCorrupt, start, length, limit>>20)
	}
	rest, err := r.readBytes(int(length) + 4)
	if err != nil {
		return 0, nil, err
	}
	if r.crc = updateChecksum(updateChecksum(r.crc, head), rest[:length]); r.crc != binary.BigEndian.Uint32(rest[length:]) {
		return 0, nil, fmt.Errorf("%w: checksum mismatch in the frame at byte %d", ErrCorrupt, start)
	}
	return head[0], rest[:length], nil
}

// readBytes reads exactly n bytes. It grows the buffer only as data arrives, because n may come
// from a corrupt length field.
func (r *Reader) readBytes(n int) (b []byte, err error) {
	for len(b) < n {
		more := min(n-len(b), max(len(b), 2*targetBlockBytes))
		b = slices.Grow(b, more)
		got, err := io.ReadFull(r.r, b[len(b):len(b)+more])
		b, r.offset = b[:len(b)+got], r.offset+int64(got)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, fmt.Errorf("%w: the data is truncated after %d bytes", ErrCorrupt, r.offset)
		}
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// ReadPage reads a page, which is a complete archive with at most one block. Backups and restores
// transfer pages over HTTP.
func ReadPage(from io.Reader) (h Header, blocks []Block, err error) {
	r, err := NewReader(from)
	if err != nil {
		return Header{}, nil, err
	}
	err = r.Blocks(func(b Block) error {
		if blocks = append(blocks, b); len(blocks) > 1 {
			return errors.New("a backup page must not contain more than one block")
		}
		return nil
	})
	return r.Header, blocks, err
}

// ReadRestorePage is like ReadPage, but also accepts up to MaxPageBlocks blocks that have the same
// reap epoch and together unpack to at most MaxPageBytes.
func ReadRestorePage(from io.Reader) (h Header, page Page, err error) {
	r, err := NewReader(from)
	if err != nil {
		return Header{}, Page{}, err
	}

	err = r.Blocks(func(b Block) error {
		if !page.Add(b, MaxPageBytes) {
			return fmt.Errorf("a backup page may contain more than one block only if the blocks have the same reap epoch, "+
				"number at most %d, and unpack to at most %d MiB", MaxPageBlocks, MaxPageBytes>>20)
		}
		return nil
	})
	return r.Header, page, err
}

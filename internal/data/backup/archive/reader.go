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

	"cartwheel/internal/base/filekind"
	"cartwheel/internal/base/wire"
)

// ErrDamaged is wrapped by the errors about an archive that is not as it was written.
var ErrDamaged = errors.New("the backup is corrupt")

const (
	// maxHeaderBytes bounds the header and the list of gaps. It is four times the limit for the properties of all buckets.
	maxHeaderBytes = 32 << 20
	maxPartitions  = 1 << 16
)

// Reader reads one archive. It hands out nothing before its checksum was compared.
type Reader struct {
	Header Header

	r   io.Reader
	at  int64 // bytes read
	sum uint32
}

// NewReader reads an archive up to the end of its header.
func NewReader(from io.Reader) (*Reader, error) {
	r := &Reader{r: from}
	first := make([]byte, len(magic))
	n, err := io.ReadFull(from, first)
	first, r.at = first[:n], int64(n)
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return nil, err
	case n > 0 && n < len(magic) && strings.HasPrefix(family, string(first[:min(n, len(family))])):
		return nil, fmt.Errorf("%w: the data is truncated after %d bytes", ErrDamaged, n)
	case !strings.HasPrefix(string(first), family):
		more, _ := io.ReadAll(io.LimitReader(from, filekind.HeadBytes)) // After an error, the message is only less specific.
		return nil, notBackup(append(first, more...))
	case first[n-1] == '\r':
		return nil, fmt.Errorf("%w: its line endings were converted as if it were text; copy it again in binary mode", ErrDamaged)
	case string(first) != magic && string(first) != magicPartial:
		return nil, fmt.Errorf("the backup has format %q, "+
			"which requires a newer version of Cartwheel", strings.TrimSpace(string(first[len(family):])))
	}
	kind, payload, err := r.frame()
	if err != nil {
		return nil, err
	}
	if kind == kindHeader {
		if r.Header, err = decodeHeader(payload); err != nil {
			return nil, err
		}
	}
	if r.Header.Cluster == "" {
		return nil, fmt.Errorf("%w: the header is missing or has no cluster id", ErrDamaged)
	}
	if string(first) != r.Header.firstLine() { // No checksum covers the first line.
		return nil, fmt.Errorf("%w: the format version does not match the header", ErrDamaged)
	}
	return r, nil
}

// notBackup returns an error that says what a file with this beginning is instead.
func notBackup(head []byte) error {
	const problem = "this is not a Cartwheel backup"
	text := bytes.TrimLeft(head, "\uFEFF \t\r\n")
	switch kind := filekind.Detect(head); {
	case len(head) == 0:
		return errors.New(problem + ": it is empty")
	case kind.Class == filekind.Compressed:
		return fmt.Errorf(`%s: it is %s; decompress it first, or use "cartwheel load" if it holds an export`, problem, kind.Name)
	case kind.Class == filekind.Archive:
		return fmt.Errorf("%s: it is %s; if it holds a backup, unpack it first", problem, kind.Name)
	case kind.Class != filekind.Unknown:
		return fmt.Errorf("%s: it is %s", problem, kind.Name)
	case bytes.HasPrefix(text, []byte("{")), bytes.HasPrefix(text, []byte("[")):
		return errors.New(problem + `: it is JSON; use "cartwheel load" for exports and other JSON files`)
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return errors.New(problem + `: it is UTF-16 text; use "cartwheel load" for JSON and CSV files`)
	case !bytes.ContainsFunc(head, func(r rune) bool { return r < '\t' }):
		return errors.New(problem + `: it is text; use "cartwheel load" for CSV and TSV files`)
	}
	return errors.New(problem)
}

// decodeHeader decodes the payload of a header frame.
func decodeHeader(payload []byte) (Header, error) {
	var h struct {
		Header
		Files partitionList[uint32] `json:"files"`
		Gaps  partitionList[Gap]    `json:"gaps"`
	}
	if err := json.Unmarshal(payload, &h); err != nil {
		return Header{}, fmt.Errorf("%w: decode the header: %w", ErrDamaged, err)
	}
	h.Header.Files, h.Header.Gaps = h.Files, h.Gaps
	return h.Header, nil
}

// partitionList is a JSON array with at most one element for each partition.
type partitionList[T any] []T

// UnmarshalJSON stops at the limit, because the elements can take much more memory than their text.
func (l *partitionList[T]) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		return json.Unmarshal(text, (*[]T)(l))
	}
	d := json.NewDecoder(bytes.NewReader(text))
	_, err := d.Token()
	for *l = nil; err == nil && d.More(); {
		if len(*l) == maxPartitions {
			return fmt.Errorf("a list has more than %d partitions, which is the limit", maxPartitions)
		}
		var element T
		err = d.Decode(&element)
		*l = append(*l, element)
	}
	return err
}

// Blocks gives each block to visit, which may keep it. It returns nil only if the archive was undamaged. Only then does
// Header.Gaps have all gaps, because they can follow the blocks.
func (r *Reader) Blocks(visit func(Block) error) error {
	for {
		kind, payload, err := r.frame()
		if err != nil {
			return err
		}
		if kind == kindEnd {
			return r.end()
		}
		if kind == kindGaps {
			return r.gaps(payload)
		}
		fields := wire.Read(payload, ErrDamaged)
		b := Block{Reap: fields.Uint(math.MaxUint64), Count: int(fields.Uint(MaxEntries)), Packed: fields.Rest()}
		if kind != kindBlock || fields.Err() != nil {
			return fmt.Errorf("%w: the frame before byte %d is not a data block", ErrDamaged, r.at)
		}
		if err := visit(b); err != nil {
			return err
		}
	}
}

// Checksum returns that of the last frame that was read.
func (r *Reader) Checksum() uint32 { return r.sum }

// gaps adds the payload of a frame with gaps to the header, and reads the end of the archive.
func (r *Reader) gaps(payload []byte) error {
	var gaps partitionList[Gap]
	if err := json.Unmarshal(payload, &gaps); err != nil {
		return fmt.Errorf("%w: decode the list of gaps: %w", ErrDamaged, err)
	}
	r.Header.Gaps = append(r.Header.Gaps, gaps...)
	kind, _, err := r.frame()
	if err != nil {
		return err
	}
	if kind != kindEnd {
		return fmt.Errorf("%w: unexpected frame after the list of gaps, before byte %d", ErrDamaged, r.at)
	}
	return r.end()
}

func (r *Reader) end() error {
	switch _, err := io.ReadFull(r.r, make([]byte, 1)); {
	case err == nil:
		return fmt.Errorf("%w: unexpected data after the end marker at byte %d", ErrDamaged, r.at)
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}

func (r *Reader) frame() (kind byte, payload []byte, err error) {
	began := r.at
	head, err := r.take(5)
	if err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	limit := uint32(maxHeaderBytes)
	if head[0] == kindBlock {
		limit = MaxBytes
	}
	if length > limit {
		return 0, nil, fmt.Errorf("%w: the frame at byte %d has a length of %d bytes, but the limit is %d MiB", ErrDamaged, began, length, limit>>20)
	}
	rest, err := r.take(int(length) + 4)
	if err != nil {
		return 0, nil, err
	}
	if r.sum = checksum(checksum(r.sum, head), rest[:length]); r.sum != binary.BigEndian.Uint32(rest[length:]) {
		return 0, nil, fmt.Errorf("%w: checksum mismatch in the frame at byte %d", ErrDamaged, began)
	}
	return head[0], rest[:length], nil
}

// take reads n bytes. Memory grows with the bytes that have come, since n may be damaged.
func (r *Reader) take(n int) (b []byte, err error) {
	for len(b) < n {
		more := min(n-len(b), max(len(b), 2*fullBytes))
		b = slices.Grow(b, more)
		got, err := io.ReadFull(r.r, b[len(b):len(b)+more])
		b, r.at = b[:len(b)+got], r.at+int64(got)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, fmt.Errorf("%w: the data is truncated after %d bytes", ErrDamaged, r.at)
		}
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// ReadPage reads a whole archive of one block at most, as it travels over HTTP.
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

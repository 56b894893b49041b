package archive

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"cartwheel/internal/wire"
)

// ErrDamaged is wrapped by the errors about an archive that is not as it was written.
var ErrDamaged = errors.New("the backup is corrupt")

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
	first, err := r.take(len(magic))
	switch {
	case err != nil && !errors.Is(err, ErrDamaged):
		return nil, err
	case !strings.HasPrefix(string(first), family):
		return nil, errors.New("this is not a Cartwheel backup")
	case string(first) != magic && string(first) != magicPartial:
		return nil, fmt.Errorf("the backup has format %q, "+
			"which requires a newer version of Cartwheel", strings.TrimSpace(string(first[len(family):])))
	}
	kind, payload, err := r.frame()
	if err != nil {
		return nil, err
	}
	if kind != kindHeader || json.Unmarshal(payload, &r.Header) != nil || r.Header.Cluster == "" {
		return nil, fmt.Errorf("%w: the header is missing or has no cluster id", ErrDamaged)
	}
	if string(first) != r.Header.firstLine() { // No checksum covers the first line.
		return nil, fmt.Errorf("%w: the format version does not match the header", ErrDamaged)
	}
	return r, nil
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
	var gaps []Gap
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
	if length > MaxBytes {
		return 0, nil, fmt.Errorf("%w: the frame at byte %d has an invalid length of %d bytes", ErrDamaged, began, length)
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

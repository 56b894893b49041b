package listing

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"cartwheel/internal/base/wire"
)

// ErrMalformed is wrapped by every decoding error.
var ErrMalformed = errors.New("listing: malformed message")

const (
	// format begins each message. Another number is another version of this protocol.
	format = 1

	// maxPageBytes bounds the names of a page with their lengths; a few of the longest names may
	// exceed it. minPageBytes is the least that a request may ask for.
	maxPageBytes = 256 << 10
	minPageBytes = 1 << 10
	// maxAnswerBytes is more than any page has: a name has up to 8 KiB, and each version of an
	// object takes some 50 bytes without its value.
	maxAnswerBytes = maxPageBytes + 512<<10
	// maxPagePartitions bounds the partitions of a page: each of those that are merged costs a
	// seek.
	maxPagePartitions = 256
	// maxNameBytes bounds each string of a request. A bound (from) is a little longer than a name.
	maxNameBytes = 16 << 10
	maxText      = 256 // bytes of an explanation
	maxN         = 1 << 31
)

// A request asks a member for a page of some of its partitions. Every string may hold any bytes.
type request struct {
	mode       mode
	fresh      bool   // the first page that a stream asks for
	version    uint64 // of the sender's ring
	n          int    // the n_val by which the member owns the partitions
	typ        string
	bucket     string // "" in mode buckets
	prefix     string
	start      string
	from       string // where the page begins: in the first partition, or in all if they are merged
	pageBytes  int    // about how large the page should be
	names      int    // the most names on the page; 0 is no bound
	partitions []uint16
	hintsFor   string // if not empty, the page lists the member's hints for the owner with this uuid
}

// Integers are unsigned varints, strings have their length in front.
//
//	request = 0x01 mode fresh version n pageBytes names type bucket prefix start from count partition* hintsFor?
//
// A version that cannot list hints rejects a request with hintsFor as malformed.
func (q *request) encode() []byte {
	size := 64 + len(q.typ) + len(q.bucket) + len(q.prefix) + len(q.start) + len(q.from) + 3*len(q.partitions)
	b := wire.AppendBool(append(make([]byte, 0, size), format, byte(q.mode)), q.fresh)
	b = binary.AppendUvarint(b, q.version)
	b = binary.AppendUvarint(b, uint64(max(q.n, 0)))
	b = binary.AppendUvarint(b, uint64(q.pageBytes))
	b = binary.AppendUvarint(b, uint64(q.names))
	for _, s := range []string{q.typ, q.bucket, q.prefix, q.start, q.from} {
		b = wire.AppendBytes(b, s)
	}
	b = binary.AppendUvarint(b, uint64(len(q.partitions)))
	for _, p := range q.partitions {
		b = binary.AppendUvarint(b, uint64(p))
	}
	if q.hintsFor != "" {
		b = wire.AppendBytes(b, q.hintsFor)
	}
	return b
}

// decodeRequest decodes a request. It accepts only what encode writes. The error wraps
// [ErrMalformed].
func decodeRequest(b []byte) (q request, err error) {
	d := decode(b)
	q.mode = mode(d.Uint(uint64(modes) - 1))
	q.fresh = d.Bool()
	q.version = d.Uint(1<<64 - 1)
	q.n = int(d.Uint(maxN))
	q.pageBytes = int(d.Uint(maxPageBytes))
	q.names = int(d.Uint(maxN))
	for _, s := range []*string{&q.typ, &q.bucket, &q.prefix, &q.start, &q.from} {
		*s = d.text(maxNameBytes)
	}
	count := d.Uint(maxPagePartitions)
	if q.pageBytes < minPageBytes || count == 0 || q.mode == buckets && q.bucket != "" {
		d.Fail("empty request")
	}
	if d.Err() == nil {
		q.partitions = make([]uint16, 0, count)
	}
	for range count {
		q.partitions = append(q.partitions, uint16(d.Uint(1<<16-1)))
	}
	if d.Len() > 0 {
		if q.hintsFor = d.text(maxNameBytes); q.hintsFor == "" {
			d.Fail("the owner of the hints is empty")
		}
	}
	if err := d.End(); err != nil {
		return request{}, err
	}
	return q, nil
}

// A verdict says whether a request was answered.
type verdict uint8

const (
	answered verdict = iota
	busy             // too many pages are being made: ask again later
	refused          // the member has another ring or none; text says which

	verdicts
)

// A refusal says why the member cannot answer for a partition.
type refusal struct {
	at   int // index of the partition in the request
	text string
}

// An answer is a page, or says why there is none.
type answer struct {
	verdict verdict
	text    string    // why the request was refused
	refused []refusal // ascending; if there are any, the rest is empty, and the caller asks without them
	// The first finished partitions of the request are done. The others go on at from.
	finished int
	from     string
	count    uint64 // number of names, in mode countKeys also those that are not sent
	// names has each name with its length in front, followed by its versions in mode keysVersions. The
	// sender sets names, the receiver list.
	names []byte
	list  string
}

// The answer is encoded with its names last, so that they are copied once.
//
//	answer = 0x01 verdict text count (at text)* finished from count names
func (a *answer) encode() []byte {
	b := append(make([]byte, 0, 64+len(a.text)+len(a.from)+len(a.names)), format, byte(a.verdict))
	b = wire.AppendBytes(b, cut(a.text))
	b = binary.AppendUvarint(b, uint64(len(a.refused)))
	for _, r := range a.refused {
		b = wire.AppendBytes(binary.AppendUvarint(b, uint64(r.at)), cut(r.text))
	}
	b = binary.AppendUvarint(b, uint64(a.finished))
	b = wire.AppendBytes(b, a.from)
	b = binary.AppendUvarint(b, a.count)
	return append(b, a.names...)
}

// cut shortens a text for people.
func cut(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxText)], "") }

// decodeAnswer decodes the answer to q. It accepts only a possible one, so that no peer can cause
// an endless or a disordered list. The names are a copy of their part of b.
func decodeAnswer(b []byte, q *request) (a answer, err error) {
	if len(b) > maxAnswerBytes {
		return answer{}, fmt.Errorf("%w: a page of %d bytes", ErrMalformed, len(b))
	}
	d := decode(b)
	a.verdict = verdict(d.Uint(uint64(verdicts) - 1))
	a.text = d.text(maxText)
	for range d.Uint(uint64(len(q.partitions))) {
		r := refusal{at: int(d.Uint(uint64(len(q.partitions) - 1))), text: d.text(maxText)}
		if k := len(a.refused); k > 0 && a.refused[k-1].at >= r.at {
			d.Fail("refusals out of order")
		}
		if d.Err() != nil {
			break
		}
		a.refused = append(a.refused, r)
	}
	a.finished = int(d.Uint(uint64(len(q.partitions))))
	a.from = d.text(maxNameBytes)
	a.count = d.Uint(1<<64 - 1)
	if d.Err() != nil {
		return answer{}, d.Err()
	}
	a.list = string(d.Rest())
	if err := a.check(q); err != nil {
		return answer{}, err
	}
	return a, nil
}

// check returns an error if a cannot be the answer to q.
func (a *answer) check(q *request) error {
	wrong := func(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }
	if a.verdict != answered || len(a.refused) > 0 {
		if a.finished != 0 || a.from != "" || a.count != 0 || a.list != "" ||
			a.verdict != answered && len(a.refused) > 0 {
			return wrong("a refusal must not contain names")
		}
		return nil
	}
	all := len(q.partitions)
	switch {
	case a.finished == all && a.from != "", !q.mode.inTurn() && a.finished != 0 && a.finished != all:
		return wrong("bad bounds")
	case a.finished == 0 && a.from <= q.from:
		return wrong("the page makes no progress")
	}
	return a.checkNames(q)
}

// checkNames returns an error if the names are not of the range and order that q asks for.
func (a *answer) checkNames(q *request) error {
	wrong := func(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }
	found, last := uint64(0), ""
	for rest := a.list; rest != ""; found++ {
		name, tail, ok := cutName(rest)
		if ok && q.mode == keysVersions {
			_, tail, ok = cutName(tail)
		}
		if !ok || q.mode == countKeys {
			return wrong("bad names")
		}
		if q.mode.inTurn() {
			rest = tail
			continue
		}
		// The bound may lie within the records of a bucket. Then this bucket can still come.
		below := name < q.from && !(q.mode == buckets && strings.HasPrefix(q.from, name))
		if below || found > 0 && name <= last || a.finished == 0 && name >= a.from {
			return wrong("names out of order")
		}
		last, rest = name, tail
	}
	if q.mode != countKeys && found != a.count {
		return wrong("bad count")
	}
	return nil
}

// cutName takes the first name off.
func cutName(s string) (name, rest string, ok bool) {
	var length uint64
	n := 0
	if s != "" && s[0] < 0x80 { // the usual case is a short name
		length, n = uint64(s[0]), 1
	} else {
		length, n = binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen64)]))
	}
	if n <= 0 || n > 1 && s[n-1] == 0 || length > uint64(len(s)-n) {
		return "", "", false
	}
	return s[n : n+int(length)], s[n+int(length):], true
}

// decoder reads the common parts of both messages.
type decoder struct{ wire.Reader }

func decode(b []byte) *decoder {
	d := &decoder{wire.Read(b, ErrMalformed)}
	if d.Uint(255) != format {
		d.Fail("unknown format")
	}
	return d
}

func (d *decoder) text(limit int) string {
	s := d.Bytes()
	if len(s) > limit {
		d.Fail("a string of %d bytes", len(s))
	}
	return string(s)
}

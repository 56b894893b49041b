package scan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"

	"cartwheel/internal/base/wire"
)

// ErrMalformed is wrapped by every decoding error.
var ErrMalformed = errors.New("scan: malformed message")

const (
	// formatVersion is the first byte of each message, and identifies the version of this protocol.
	formatVersion = 1
	// formatWithTime replaces formatVersion in a request that has a scan time.
	formatWithTime = 2
	// formatForUnreadOwner replaces formatWithTime in a query with UnreadOwners.
	formatForUnreadOwner = 3

	// maxPageBytes limits the encoded names of a page, although a few very long names may exceed
	// it. minPageBytes is the smallest page size that a request may specify.
	maxPageBytes = 256 << 10
	minPageBytes = 1 << 10
	// valuePageFactor raises maxPageBytes for a page with values, which may also exceed its size by one object.
	valuePageFactor = 4
	// maxResponseBytes exceeds the size of any valid page. A name has up to 8 KiB, and each version
	// of an object takes about 50 bytes without its value.
	maxResponseBytes = maxPageBytes + 512<<10
	// maxPagePartitions limits the partitions in a request for names, because each merged partition
	// costs a seek.
	maxPagePartitions = 256
	// maxNameBytes limits each string in a request. It allows for bounds, which are slightly longer
	// than names.
	maxNameBytes   = 16 << 10
	maxReasonBytes = 256 // limits the reason in a refusal
	maxN           = 1 << 31
	maxPartitions  = 1 << 16
)

// A request asks a member for one page of names from some of its partitions. The strings may
// contain arbitrary bytes.
type request struct {
	mode          mode
	ringVersion   uint64 // the coordinator's ring version
	nVal          int    // the n_val under which the member must own the partitions
	typ           string
	bucket        string // "" in mode bucketNames
	prefix        string
	start         string
	from          string // start bound for the first partition, or for all partitions if they are merged
	pageBytes     int    // approximate size of the page
	maxNames      int    // 0 means no limit
	partitions    []uint16
	hintsFor      string // if not empty, the page lists the member's hints for the owner with this UUID
	scanTime      int64  // the coordinator's time, which decides what has expired
	asUnreadOwner bool   // the member owns the partitions in the placement that serves no reads
	placement     uint64 // in mode records: the coordinator's View.Placement
	terms         Terms  // in mode indexHits
}

func (req *request) indexTarget() IndexTarget {
	return IndexTarget{[]byte(req.typ), []byte(req.bucket), []byte(req.terms.Field), req.terms.Index, req.nVal}
}

// encode returns the wire format of the request. Integers are unsigned varints, and strings are
// prefixed with their length.
//
//	request = format mode 0x00 ringVersion nVal pageBytes maxNames type bucket prefix start from count partition* extra? hintsFor?
//	format  = 0x02 scanTime | 0x03 scanTime
//	extra   = placement | field index visibility low high regex withObjects
func (req *request) encode() []byte {
	size := 64 + len(req.typ) + len(req.bucket) + len(req.prefix) + len(req.start) + len(req.from) + 3*len(req.partitions)
	b := make([]byte, 0, size)
	if req.asUnreadOwner {
		b = append(b, formatForUnreadOwner)
	} else {
		b = append(b, formatWithTime)
	}
	b = binary.AppendUvarint(b, uint64(req.scanTime))
	b = append(b, byte(req.mode), 0)
	b = binary.AppendUvarint(b, req.ringVersion)
	b = binary.AppendUvarint(b, uint64(max(req.nVal, 0)))
	b = binary.AppendUvarint(b, uint64(req.pageBytes))
	b = binary.AppendUvarint(b, uint64(req.maxNames))
	for _, s := range []string{req.typ, req.bucket, req.prefix, req.start, req.from} {
		b = wire.AppendBytes(b, s)
	}
	b = binary.AppendUvarint(b, uint64(len(req.partitions)))
	for _, p := range req.partitions {
		b = binary.AppendUvarint(b, uint64(p))
	}
	switch req.mode {
	case records:
		b = binary.BigEndian.AppendUint64(b, req.placement)
	case indexHits:
		b = req.terms.append(b)
	}
	if req.hintsFor != "" {
		b = wire.AppendBytes(b, req.hintsFor)
	}
	return b
}

func (t Terms) append(b []byte) []byte {
	b = wire.AppendBytes(b, t.Field)
	b = binary.BigEndian.AppendUint64(b, t.Index)
	b = wire.AppendUint(b, int(t.Visibility))
	for _, s := range []string{t.Low, t.High, t.Regex} {
		b = wire.AppendBytes(b, s)
	}
	return wire.AppendBool(b, t.WithObjects)
}

// decodeRequest decodes a request. Its errors wrap [ErrMalformed].
func decodeRequest(b []byte) (req request, err error) {
	d, format := newDecoder(b, formatForUnreadOwner)
	req.asUnreadOwner = format == formatForUnreadOwner
	if format < formatWithTime {
		d.Fail("the request has no scan time")
	}
	req.scanTime = int64(d.Uint(math.MaxInt64))
	req.mode = mode(d.Uint(uint64(numModes) - 1))
	d.Bool() // [cluster.PreviousRelease] marks the first page of a stream.
	req.ringVersion = d.Uint(1<<64 - 1)
	req.nVal = int(d.Uint(maxN))
	req.pageBytes = int(d.Uint(valuePageFactor * maxPageBytes))
	req.maxNames = int(d.Uint(maxN))
	for _, s := range []*string{&req.typ, &req.bucket, &req.prefix, &req.start, &req.from} {
		*s = d.readString(maxNameBytes)
	}
	count := d.Uint(req.mode.maxPartitions())
	if req.pageBytes < minPageBytes || count == 0 || req.mode == bucketNames && req.bucket != "" {
		d.Fail("empty request")
	}
	req.partitions = make([]uint16, 0, count)
	for range count {
		req.partitions = append(req.partitions, uint16(d.Uint(1<<16-1)))
	}
	switch req.mode {
	case records:
		req.placement = d.Uint64()
	case indexHits:
		req.terms = Terms{d.Text(), d.Uint64(), uint8(d.Uint(math.MaxUint8)), d.Text(), d.Text(), d.Text(), d.Bool()}
	}
	if d.Len() > 0 {
		if req.hintsFor = d.readString(maxNameBytes); req.hintsFor == "" || req.mode == indexHits {
			d.Fail("the request asks for hints without an owner, or for their index entries")
		}
	}
	if err := d.End(); err != nil {
		return request{}, err
	}
	return req, nil
}

// status says whether a member has served a request.
type status uint8

const (
	statusOK      status = iota
	statusBusy           // the member's queue is full, so retry later
	statusRefused        // the member has a different ring or none, as the reason explains

	numStatuses
)

// A refusal explains why a member cannot list a partition.
type refusal struct {
	index  int // index of the partition in the request
	reason string
}

// A response contains a page, or the reason why there is none.
type response struct {
	status status
	reason string // set with statusRefused
	// refused lists the refused partitions in ascending order. If there are any, the response
	// contains no page, and the coordinator repeats the request without them.
	refused []refusal
	// finished is the number of leading partitions in the request that are complete. The read of
	// the others continues at the bound from.
	finished int
	from     string
	count    uint64 // number of names; in mode countKeys, the names themselves are not sent
	// names contains the names, each prefixed with its length and, in some modes,
	// followed by a payload. The sender sets names, and decodeResponse returns the same bytes in
	// decodedNames.
	names        []byte
	decodedNames string
}

// encode returns the wire format of the response. The names come last, so that they are copied only
// once.
//
//	response = 0x01 status reason count (index reason)* finished from count names
func (resp *response) encode() []byte {
	b := append(make([]byte, 0, 64+len(resp.reason)+len(resp.from)+len(resp.names)), formatVersion, byte(resp.status))
	b = wire.AppendBytes(b, truncateReason(resp.reason))
	b = binary.AppendUvarint(b, uint64(len(resp.refused)))
	for _, r := range resp.refused {
		b = wire.AppendBytes(binary.AppendUvarint(b, uint64(r.index)), truncateReason(r.reason))
	}
	b = binary.AppendUvarint(b, uint64(resp.finished))
	b = wire.AppendBytes(b, resp.from)
	b = binary.AppendUvarint(b, resp.count)
	return append(b, resp.names...)
}

// truncateReason shortens text to at most maxReasonBytes of valid UTF-8.
func truncateReason(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxReasonBytes)], "")
}

// decodeResponse decodes and validates the response to req, so that a faulty peer cannot cause an
// endless or unsorted read. The result does not alias b.
func decodeResponse(b []byte, req *request) (resp response, err error) {
	if len(b) > maxResponseBytes && !req.mode.hasValues() {
		return response{}, fmt.Errorf("%w: a page of %d bytes", ErrMalformed, len(b))
	}
	d, _ := newDecoder(b, formatVersion)
	resp.status = status(d.Uint(uint64(numStatuses) - 1))
	resp.reason = d.readString(maxReasonBytes)
	for range d.Uint(uint64(len(req.partitions))) {
		r := refusal{index: int(d.Uint(uint64(len(req.partitions) - 1))), reason: d.readString(maxReasonBytes)}
		if k := len(resp.refused); k > 0 && resp.refused[k-1].index >= r.index {
			d.Fail("refusals out of order")
		}
		if d.Err() != nil {
			break
		}
		resp.refused = append(resp.refused, r)
	}
	resp.finished = int(d.Uint(uint64(len(req.partitions))))
	resp.from = d.readString(maxNameBytes)
	resp.count = d.Uint(1<<64 - 1)
	if d.Err() != nil {
		return response{}, d.Err()
	}
	resp.decodedNames = string(d.Rest())
	if err := resp.validate(req); err != nil {
		return response{}, err
	}
	return resp, nil
}

// validate returns an error if resp is not a possible response to req.
func (resp *response) validate(req *request) error {
	malformed := func(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }
	if resp.status != statusOK || len(resp.refused) > 0 {
		if resp.finished != 0 || resp.from != "" || resp.count != 0 || resp.decodedNames != "" ||
			resp.status != statusOK && len(resp.refused) > 0 {
			return malformed("a refusal must not contain names")
		}
		return nil
	}
	all := len(req.partitions)
	switch {
	case resp.finished == all && resp.from != "", !req.mode.isSequential() && resp.finished != 0 && resp.finished != all:
		return malformed("bad bounds")
	case resp.finished == 0 && resp.from <= req.from:
		return malformed("the page makes no progress")
	}
	return resp.validateNames(req)
}

// validateNames returns an error if the names are malformed, or violate the range or the order that
// req specifies.
func (resp *response) validateNames(req *request) error {
	malformed := func(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }
	found, last := uint64(0), ""
	for rest := resp.decodedNames; rest != ""; found++ {
		name, tail, ok := cutName(rest)
		if ok && req.mode.hasPayloads() {
			_, tail, ok = cutName(tail)
		}
		if !ok || req.mode == countKeys {
			return malformed("bad names")
		}
		if req.mode.isSequential() {
			rest = tail
			continue
		}
		// The bound may lie within the records of a bucket, in which case that bucket may still
		// appear.
		below := name < req.from && !(req.mode == bucketNames && strings.HasPrefix(req.from, name))
		if below || found > 0 && name <= last || resp.finished == 0 && name >= resp.from {
			return malformed("names out of order")
		}
		last, rest = name, tail
	}
	if req.mode != countKeys && found != resp.count {
		return malformed("bad count")
	}
	return nil
}

// cutName splits off the first length-prefixed string of s. ok is false if the encoding is invalid.
func cutName(s string) (name, rest string, ok bool) {
	var length uint64
	n := 0
	if s != "" && s[0] < 0x80 { // Most names have a one-byte length.
		length, n = uint64(s[0]), 1
	} else {
		length, n = binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen64)]))
	}
	if n <= 0 || n > 1 && s[n-1] == 0 || length > uint64(len(s)-n) {
		return "", "", false
	}
	return s[n : n+int(length)], s[n+int(length):], true
}

// decoder reads the fields that requests and responses have in common.
type decoder struct{ wire.Reader }

// newDecoder returns a decoder for a message, and the message's format, which must not be newer than maxFormat.
func newDecoder(b []byte, maxFormat uint64) (d *decoder, format uint64) {
	d = &decoder{wire.Read(b, ErrMalformed)}
	if format = d.Uint(255); format < formatVersion || format > maxFormat {
		d.Fail("unknown format")
	}
	return d, format
}

// readString reads a length-prefixed string, and records a decoding error if the string is longer
// than limit bytes.
func (d *decoder) readString(limit int) string {
	s := d.Bytes()
	if len(s) > limit {
		d.Fail("a string of %d bytes", len(s))
	}
	return string(s)
}

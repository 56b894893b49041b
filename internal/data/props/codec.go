package props

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"unicode/utf8"

	"cartwheel/vclock"
)

// ErrCorrupt means that data is not a valid properties document, delta or log.
var ErrCorrupt = errors.New("props: corrupt document")

// formatVersion is the version of the encoding that this program writes and reads.
const formatVersion = 1

// maxTime is the highest valid timestamp, far beyond any real one. Without this limit, a corrupt
// stamp could be so high that no later change could replace it.
const maxTime = vclock.Time(1) << 63

type (
	wireDocument struct {
		Version int               `json:"version"`
		Buckets []json.RawMessage `json:"buckets"`
	}
	// Type and Bucket are percent-encoded, because they may contain bytes that a JSON string cannot
	// hold.
	wireBucket struct {
		Type   string         `json:"type"`
		Bucket string         `json:"bucket"`
		Reset  *wireStamp     `json:"reset,omitempty"`
		Props  []wireRegister `json:"props,omitempty"`
	}
	wireStamp struct {
		Time vclock.Time `json:"time"`
		Node string      `json:"node"`
	}
	// A register without a Value stands for the default. JSON null is an ordinary value.
	wireRegister struct {
		Name  string          `json:"name"`
		Time  vclock.Time     `json:"time"`
		Node  string          `json:"node"`
		Value json.RawMessage `json:"value,omitempty"`
	}
)

// encodeBucket returns the canonical encoding of one bucket's state, with sorted names and no white
// space.
func encodeBucket(k bucketKey, s state) []byte {
	w := wireBucket{Type: url.PathEscape(k.typ), Bucket: url.PathEscape(k.bucket)}
	if s.reset != (stamp{}) {
		w.Reset = &wireStamp{s.reset.time, s.reset.node}
	}
	for _, name := range slices.Sorted(maps.Keys(s.props)) {
		r := s.props[name]
		w.Props = append(w.Props, wireRegister{name, r.time, r.node, r.value})
	}
	return mustMarshal(w)
}

// encodeDocument builds a document from encoded buckets, which must be sorted by their keys.
func encodeDocument(buckets [][]byte) []byte {
	b := fmt.Appendf(nil, `{"version":%d,"buckets":[`, formatVersion)
	for i, encoded := range buckets {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, encoded...)
	}
	return append(b, "]}"...)
}

// decodeDocument decodes a whole document or a delta. It accepts only the canonical encoding, and
// returns an error that wraps ErrCorrupt for any other. A newer format version gives a different
// error.
func decodeDocument(data []byte) (map[bucketKey]state, error) {
	var doc wireDocument
	if err := json.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrCorrupt, err)
	}
	if doc.Version > formatVersion {
		return nil, fmt.Errorf("props: the document has format version %d, but this binary supports only versions up to %d",
			doc.Version, formatVersion)
	}
	if !utf8.Valid(data) {
		return nil, fmt.Errorf("%w: not UTF-8", ErrCorrupt)
	}
	states := make(map[bucketKey]state, len(doc.Buckets))
	encoded := make([][]byte, 0, len(doc.Buckets))
	var last bucketKey
	for i, raw := range doc.Buckets {
		k, s, err := decodeBucket(raw)
		if err != nil {
			return nil, fmt.Errorf("%w: bucket %d: %w", ErrCorrupt, i, err)
		}
		if i > 0 && last.compare(k) >= 0 {
			return nil, fmt.Errorf("%w: bucket %d is out of order", ErrCorrupt, i)
		}
		last = k
		states[k] = s
		encoded = append(encoded, encodeBucket(k, s))
	}
	if !bytes.Equal(encodeDocument(encoded), data) {
		return nil, fmt.Errorf("%w: not in canonical form", ErrCorrupt)
	}
	return states, nil
}

func decodeBucket(raw []byte) (k bucketKey, s state, err error) {
	var w wireBucket
	if err := json.Unmarshal(raw, &w); err != nil {
		return k, s, err
	}
	typ, err := url.PathUnescape(w.Type)
	if err != nil {
		return k, s, err
	}
	bucket, err := url.PathUnescape(w.Bucket)
	if err != nil {
		return k, s, err
	}
	if w.Reset == nil && len(w.Props) == 0 {
		return k, s, errors.New("the entry is empty")
	}
	if w.Reset != nil {
		s.reset = stamp{w.Reset.Time, w.Reset.Node}
		if !s.reset.isValid() {
			return k, s, errors.New("invalid timestamp on the reset")
		}
	}
	s.props = make(map[string]register, len(w.Props))
	for _, p := range w.Props {
		r := register{stamp{p.Time, p.Node}, p.Value}
		if !r.isValid() || r.stamp.compare(s.reset) <= 0 {
			return k, s, fmt.Errorf("invalid timestamp on property %q", p.Name)
		}
		s.props[p.Name] = r
	}
	return newKey(typ, bucket), s, nil
}

// isValid reports whether s names a node and has a time from 1 to maxTime.
func (s stamp) isValid() bool { return s.time > 0 && s.time <= maxTime && s.node != "" }

// EmptyDelta returns a delta that changes nothing.
func EmptyDelta() []byte { return encodeDocument(nil) }

package props

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strconv"
)

// bucketKey names a bucket, or a type if bucket is empty. typ is never empty.
type bucketKey struct{ typ, bucket string }

func newKey(typ, bucket string) bucketKey {
	return bucketKey{cmp.Or(typ, defaultType), bucket}
}

func (k bucketKey) compare(o bucketKey) int {
	return cmp.Or(cmp.Compare(k.typ, o.typ), cmp.Compare(k.bucket, o.bucket))
}

// entry is one bucket or type of a Set, with everything that is derived from its state and that of
// its type.
type entry struct {
	state
	parsed  Properties
	encoded []byte
	sum     uint64 // of encoded
	placed  uint64 // its part of Placement; 0 if its n_val is that of its parent
}

// Set is the whole document at one moment: the properties of all buckets and bucket types. It
// is immutable and safe for concurrent use.
type Set struct {
	shown    map[string]json.RawMessage // the defaults, as JSON
	base     Properties                 // the defaults of buckets in the type "default"
	typeBase Properties                 // the defaults of buckets in other types
	buckets  map[bucketKey]*entry
	owners   int    // buckets that have a property of their own
	types    int    // bucket types that have a document
	bytes    int    // sum of the lengths of the encoded buckets
	digest   uint64 // XOR of the sums
}

// Stats describes the size of a document.
type Stats struct {
	Buckets int // buckets with properties of their own
	Types   int // bucket types, "default" not counted
	Entries int // all entries of the document, also of buckets and types that were reset
	Bytes   int // length of the encoded document without its frame
}

func newSet(d Defaults) *Set {
	s := &Set{shown: make(map[string]json.RawMessage, len(schema)), buckets: make(map[bucketKey]*entry)}
	for name, p := range schema {
		if p.defaultJSON != "" {
			s.shown[name] = json.RawMessage(p.defaultJSON)
		}
	}
	s.shown["n_val"] = json.RawMessage(strconv.Itoa(d.N))
	s.shown["allow_mult"] = json.RawMessage(strconv.FormatBool(d.AllowMult))
	for name, value := range s.shown {
		s.base.setValue(name, value)
	}
	s.typeBase = s.base
	s.typeBase.AllowMult = true
	return s
}

// Bucket returns the properties of a bucket: its own, else those of its type, else the
// defaults. It allocates nothing.
func (s *Set) Bucket(typ, bucket string) Properties {
	k := newKey(typ, bucket)
	if e := s.buckets[k]; e != nil {
		return e.parsed
	}
	return s.typed(k.typ)
}

// Levels returns the different n_vals in use, ascending: the default's and those of types and
// buckets that have one of their own. The slice is the caller's.
func (s *Set) Levels() []int {
	levels := []int{s.base.NVal}
	for _, e := range s.buckets {
		if !slices.Contains(levels, e.parsed.NVal) {
			levels = append(levels, e.parsed.NVal)
		}
	}
	slices.Sort(levels)
	return levels
}

// InUse returns the distinct properties of all buckets and types, and the defaults, in no order.
func (s *Set) InUse() []Properties {
	distinct := map[Properties]bool{s.base: true}
	for _, e := range s.buckets {
		distinct[e.parsed] = true
	}
	return slices.Collect(maps.Keys(distinct))
}

// Narrow returns the buckets that have a smaller n_val than their type, with this n_val. The map is
// the caller's.
func (s *Set) Narrow(typ string) map[string]int {
	narrow := make(map[string]int)
	of := s.Bucket(typ, "").NVal
	for k, e := range s.buckets {
		if k.bucket != "" && k.typ == cmp.Or(typ, defaultType) && e.parsed.NVal < of {
			narrow[k.bucket] = e.parsed.NVal
		}
	}
	return narrow
}

// Placement is a hash of all n_vals that differ from the default: those of types, and those of
// buckets that differ from their type. As long as it stays the same, so does every key's number of
// replicas.
func (s *Set) Placement() (sum uint64) {
	for _, e := range s.buckets {
		sum ^= e.placed
	}
	return sum
}

// Moved yields the buckets, by type and name, whose n_val differs between s and o. An empty name
// stands for a type whose buckets have another n_val.
func (s *Set) Moved(o *Set) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for k, e := range s.buckets {
			if old := o.buckets[k]; old != nil && old.parsed.NVal == e.parsed.NVal {
				continue // the usual case, decided with one look-up
			}
			if e.parsed.NVal != o.nVal(k) && !yield(k.typ, k.bucket) {
				return
			}
		}
		for k := range o.buckets {
			if s.buckets[k] == nil && s.nVal(k) != o.nVal(k) && !yield(k.typ, k.bucket) {
				return
			}
		}
	}
}

func (s *Set) nVal(k bucketKey) int {
	if e := s.buckets[k]; e != nil {
		return e.parsed.NVal
	}
	return s.parent(k).NVal
}

// JSON returns the shown properties of a bucket, defaults and unknown names included. The map is
// the caller's; the values are shared and read-only.
func (s *Set) JSON(typ, bucket string) map[string]json.RawMessage {
	shown := s.TypeJSON(typ)
	if e := s.buckets[newKey(typ, bucket)]; e != nil {
		maps.Insert(shown, e.effective)
		delete(shown, ttlInForce)
		delete(shown, ttlEver)
		e.parsed.showDWFollowsW(shown)
	}
	shown["name"] = mustMarshal(bucket)
	return shown
}

// Digest returns a hash of the document, 0 if it is empty. Two sets with equal digests have the
// same document, in whatever order the changes came. Defaults are not part of it.
func (s *Set) Digest() uint64 { return s.digest }

// Encode returns the whole document in its canonical form. The bytes are the caller's.
func (s *Set) Encode() []byte {
	keys := slices.SortedFunc(maps.Keys(s.buckets), bucketKey.compare)
	encoded := make([][]byte, len(keys))
	for i, k := range keys {
		encoded[i] = s.buckets[k].encoded
	}
	return encodeDocument(encoded)
}

// Stats returns the size of the document.
func (s *Set) Stats() Stats {
	return Stats{Buckets: s.owners, Types: s.types, Entries: len(s.buckets), Bytes: s.bytes}
}

// effective yields the values that are in force. A value that this program would refuse, as a newer
// node wrote it, stays in the document and counts as the default.
func (s state) effective(yield func(string, json.RawMessage) bool) {
	for name, r := range s.props {
		// A node of an earlier version changes the shown ttl alone. Then none is in force.
		if r.value == nil || isHidden(name) && r.stamp != s.props[ttlName].stamp {
			continue
		}
		// An older node stores this derived property like any unknown one when a client sends it back.
		if name == dwFollowsWName {
			continue
		}
		value, problem := normalizeRaw(normalizerFor(name), r.value)
		if problem == "" && value != nil && !yield(name, value) {
			return
		}
	}
}

// merge returns a set that also has the given states, and the buckets that this changed. If there
// are none, it returns the receiver.
func (s *Set) merge(states map[bucketKey]state) (m *Set, changed []bucketKey) {
	m = s
	types := make(map[string]bool) // types that changed
	for k, other := range states {
		var old state
		e := s.buckets[k]
		if e != nil {
			old = e.state
		}
		joined, differs := old.merge(other)
		if !differs {
			continue
		}
		if changed = append(changed, k); len(changed) == 1 {
			copied := *s
			copied.buckets = maps.Clone(s.buckets)
			m = &copied
		}
		m.replace(k, e, m.newEntry(k, joined))
		if k.isType() {
			types[k.typ] = true
		}
	}
	m.inherit(types)
	return m, changed
}

func (s *Set) newEntry(k bucketKey, st state) *entry {
	e := &entry{state: st, encoded: encodeBucket(k, st)}
	s.derive(k, e)
	sum := sha256.Sum256(e.encoded)
	e.sum = binary.BigEndian.Uint64(sum[:])
	return e
}

// replace puts an entry into a set that no other goroutine has seen yet.
func (s *Set) replace(k bucketKey, old, e *entry) {
	if old != nil {
		s.count(k, old, -1)
	}
	s.count(k, e, 1)
	s.buckets[k] = e
}

// count adds e to the totals, or subtracts it if sign is -1.
func (s *Set) count(k bucketKey, e *entry, sign int) {
	s.bytes += sign * len(e.encoded)
	s.digest ^= e.sum
	switch {
	case k.isType() && e.exists():
		s.types += sign
	case e.own() > 0:
		s.owners += sign
	}
}

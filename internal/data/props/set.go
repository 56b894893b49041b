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

	"cartwheel/internal/base/throwaway"
	"cartwheel/ring"
)

// bucketKey identifies a bucket, or a bucket type if bucket is empty. typ is never empty.
type bucketKey struct{ typ, bucket string }

// newKey returns the key of a bucket. An empty typ means the type "default".
func newKey(typ, bucket string) bucketKey {
	return bucketKey{cmp.Or(typ, defaultType), bucket}
}

func (k bucketKey) compare(o bucketKey) int {
	return cmp.Or(cmp.Compare(k.typ, o.typ), cmp.Compare(k.bucket, o.bucket))
}

// entry is the state of one bucket or type in a Set, with the values that are derived from that
// state and from the type's state.
type entry struct {
	state
	parsed   Properties
	encoded  []byte
	sum      uint64 // hash of encoded
	nValHash uint64 // contribution to the Set's n_val fingerprint; 0 if the n_val equals the inherited one
}

// Set is a snapshot of the properties of all buckets and bucket types. It is immutable and safe for
// concurrent use.
type Set struct {
	defaultsJSON map[string]json.RawMessage
	defaults     Properties // the defaults of buckets in the type "default"
	typeDefaults Properties // the defaults of buckets in other types
	buckets      *ScopeMap[*entry]
	totals

	listed      map[string]ring.ConsistentType // the ring's consistent types by name; not a part of the document
	replication ring.Replication               // the cluster's N, or zero if it is the default n_val; not a part of the document
	wasPerZone  bool                           // see Properties.WasPerZone
}

// Stats describes the size of a document.
type Stats struct {
	Buckets int // buckets with properties of their own
	Types   int // bucket types, not counting "default"
	Entries int // all entries, including buckets and types that were reset
	Bytes   int // total length of the encoded entries
}

func newSet(d Defaults) *Set {
	s := &Set{defaultsJSON: make(map[string]json.RawMessage, len(schema)), buckets: new(ScopeMap[*entry])}
	for name, p := range schema {
		if p.defaultJSON != "" {
			s.defaultsJSON[name] = json.RawMessage(p.defaultJSON)
		}
	}
	s.defaultsJSON["n_val"] = json.RawMessage(strconv.Itoa(d.N))
	s.defaultsJSON["allow_mult"] = json.RawMessage(strconv.FormatBool(d.AllowMult))
	for name, value := range s.defaultsJSON {
		s.defaults.setValue(name, value)
	}
	s.typeDefaults = s.defaults
	s.typeDefaults.AllowMult = true
	return s
}

// clone returns a copy of s whose entries the caller may replace until it publishes the copy.
func (s *Set) clone() *Set {
	copied := *s
	copied.buckets = s.buckets.Clone()
	copied.writeRules = maps.Clone(s.writeRules)
	return &copied
}

// entry returns the entry of a bucket or type, or nil.
func (s *Set) entry(k bucketKey) *entry { return s.buckets.Get(Scope{k.typ, k.bucket}) }

// entries yields all entries, in no particular order.
func (s *Set) entries(yield func(bucketKey, *entry) bool) {
	s.buckets.All(func(scope Scope, e *entry) bool { return yield(bucketKey{scope.Type, scope.Bucket}, e) })
}

// sortedKeys returns the keys of all entries in the order of the document.
func (s *Set) sortedKeys() []bucketKey {
	keys := make([]bucketKey, 0, s.buckets.Len())
	for k := range s.entries {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, bucketKey.compare)
	return keys
}

// Bucket returns the effective properties of a bucket. Its own values override those of its type,
// which override the defaults. Bucket does not allocate.
func (s *Set) Bucket(typ, bucket string) (p Properties) {
	k := newKey(typ, bucket)
	if e := s.entry(k); e != nil {
		p = e.parsed
	} else {
		p = s.typeProperties(k.typ)
	}
	s.applyReplication(&p)
	return p
}

// Levels returns the distinct n_val values of the default, the types and the buckets, in ascending
// order. The caller owns the slice.
func (s *Set) Levels() []int {
	levels := []int{s.defaults.NVal}
	for rule := range s.writeRules {
		levels = append(levels, rule.nVal)
	}
	for _, t := range s.listed {
		if t.Open {
			levels = append(levels, t.N)
		}
	}
	slices.Sort(levels)
	return slices.Compact(levels)
}

// InUse returns the distinct Properties of all buckets and types, and the defaults, in no
// particular order. It omits the buckets of benchmarks; see [throwaway].
func (s *Set) InUse() []Properties {
	distinct := map[Properties]bool{s.defaults: true}
	for k, e := range s.entries {
		if !throwaway.IsBucket(k.bucket) {
			distinct[e.parsed] = true
		}
	}
	for name, t := range s.listed {
		if t.Open {
			distinct[s.typeProperties(name)] = true
		}
	}
	list := slices.Collect(maps.Keys(distinct))
	for i := range list {
		s.applyReplication(&list[i])
	}
	return list
}

// InType is like InUse for one bucket type and its buckets.
func (s *Set) InType(typ string) []Properties {
	distinct := map[Properties]bool{s.Bucket(typ, ""): true}
	for _, bucket := range s.BucketsOf(typ) {
		if !throwaway.IsBucket(bucket) {
			distinct[s.Bucket(typ, bucket)] = true
		}
	}
	return slices.Collect(maps.Keys(distinct))
}

// BucketsOf returns the names of a type's buckets that have had properties of their own, in no particular order.
func (s *Set) BucketsOf(typ string) (buckets []string) {
	for k := range s.entries {
		if k.bucket != "" && k.typ == cmp.Or(typ, defaultType) {
			buckets = append(buckets, k.bucket)
		}
	}
	return buckets
}

// After returns the properties that applying c to s would give, apart from the indexes. It does not validate c.
func (s *Set) After(c Change) *Set {
	var at stamp
	if e := s.entry(c.key); e != nil {
		at.time = e.latestTime()
	}
	at.time++

	after, _ := s.merge(map[bucketKey]state{c.key: c.toState(at)})
	return after
}

// Narrow maps each bucket of the type typ that has fewer replicas than the type to
// the bucket's stored n_val. The caller owns the map.
func (s *Set) Narrow(typ string) map[string]int {
	narrow := make(map[string]int)
	typeNVal := s.Bucket(typ, "").NVal
	for k, e := range s.entries {
		if k.bucket != "" && k.typ == cmp.Or(typ, defaultType) && s.countOf(e.parsed.NVal) < s.countOf(typeNVal) {
			narrow[k.bucket] = e.parsed.NVal
		}
	}
	return narrow
}

// Placement returns a hash of all n_val overrides, which are the types that differ from the
// default and the buckets that differ from their type. While the hash is unchanged, so is the
// number of replicas of every key.
func (s *Set) Placement() (sum uint64) {
	sum = s.placement
	for name, t := range s.listed {
		if t.Open && t.N != s.typeDefaults.NVal {
			sum ^= hashNVal(typeKey(name), t.N)
		}
	}
	return sum
}

// Moved yields the type and name of each bucket whose n_val differs between s and o. An
// empty name stands for the type itself, and so for all buckets that inherit its n_val.
func (s *Set) Moved(o *Set) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for scope := range s.buckets.ChangedSince(o.buckets) {
			if k := newKey(scope.Type, scope.Bucket); s.nVal(k) != o.nVal(k) && !yield(k.typ, k.bucket) {
				return
			}
		}
		// A consistent type needs no entry.
		listed := make(map[string]ring.ConsistentType)
		maps.Copy(listed, s.listed)
		maps.Copy(listed, o.listed)
		for name := range listed {
			if k := typeKey(name); s.entry(k) == nil && o.entry(k) == nil && s.nVal(k) != o.nVal(k) && !yield(name, "") {
				return
			}
		}
	}
}

func (s *Set) nVal(k bucketKey) int { return s.Bucket(k.typ, k.bucket).NVal }

// JSON returns a bucket's properties as clients see them, including defaults and unknown
// properties. The caller owns the map, but the values are shared and must not be modified.
func (s *Set) JSON(typ, bucket string) map[string]json.RawMessage {
	shown := s.TypeJSON(typ)
	if e := s.entry(newKey(typ, bucket)); e != nil {
		maps.Insert(shown, e.effectiveValues)
		removeHidden(shown)
		e.parsed.showDWFollowsW(shown)
		e.parsed.showDataType(shown)
		e.parsed.showConsistency(shown)
	}
	shown["name"], shown[nValName] = mustMarshal(bucket), mustMarshal(s.Bucket(typ, bucket).Replicas())
	return shown
}

// Digest returns a hash of the document, or 0 if the document is empty. The hash does not depend on
// the order in which changes arrived, or on the defaults, so nodes compare it to detect
// differences.
func (s *Set) Digest() uint64 { return s.digest }

// Encode returns the whole document in its canonical encoding. The caller owns the bytes.
func (s *Set) Encode() []byte {
	keys := s.sortedKeys()
	encoded := make([][]byte, len(keys))
	for i, k := range keys {
		encoded[i] = s.entry(k).encoded
	}
	return encodeDocument(encoded)
}

// Stats returns the numbers of customized buckets, types and stored entries, and their encoded size
// in bytes.
func (s *Set) Stats() Stats {
	return Stats{Buckets: s.customBuckets, Types: s.types, Entries: s.buckets.Len(), Bytes: s.bytes}
}

// effectiveValues yields the name and value of each property that s sets and that is in effect. It
// skips a value from a newer node that this version would reject. Such a value stays in the
// document, but counts as unset.
func (s state) effectiveValues(yield func(string, json.RawMessage) bool) {
	for name, r := range s.props {
		// An older node changes only the visible property. The hidden properties then have a different
		// stamp, and are not in effect.
		if visible, hidden := visibleNames[name]; r.value == nil || hidden && r.stamp != s.props[visible].stamp {
			continue
		}
		// An older node stores this derived property like any unknown one when a client sends it back.
		if name == dwFollowsWName {
			continue
		}
		if isIndexRegister(name) { // Only the summary of these registers takes effect.
			continue
		}
		value, problem := normalizeRaw(normalizerFor(name), r.value)
		if problem == "" && value != nil && !yield(name, value) {
			return
		}
	}
}

// merge returns a new Set with the given states merged in, and the keys of the entries that
// changed. If nothing changed, it returns s itself.
func (s *Set) merge(states map[bucketKey]state) (m *Set, changed []bucketKey) {
	m = s
	types := make(map[string]bool) // types that changed
	for k, other := range states {
		var old state
		e := s.entry(k)
		if e != nil {
			old = e.state
		}
		joined, differs := old.merge(other)
		if !differs {
			continue
		}
		if changed = append(changed, k); len(changed) == 1 {
			m = s.clone()
		}
		m.putEntry(k, e, m.newEntry(k, joined.withIndexSummary()))
		if k.isType() {
			types[k.typ] = true
		}
		if k == flagsKey && m.adoptDefaultAllowMult() {
			types[defaultType] = true
		}
	}
	m.refreshBucketsOfTypes(types)
	return m, changed
}

// newEntry returns an entry for the bucket or type k with the state st, and computes its encoding,
// hash and effective properties. It does not add the entry to s.
func (s *Set) newEntry(k bucketKey, st state) *entry {
	e := &entry{state: st, encoded: encodeBucket(k, st)}
	s.computeDerivedFields(k, e)
	sum := sha256.Sum256(e.encoded)
	e.sum = binary.BigEndian.Uint64(sum[:])
	return e
}

// putEntry replaces old, which may be nil, with e and updates the totals. s must not be visible to
// other goroutines yet.
func (s *Set) putEntry(k bucketKey, old, e *entry) {
	if old != nil {
		s.addToTotals(k, old, -1)
	}
	s.addToTotals(k, e, 1)
	s.buckets.Set(Scope{k.typ, k.bucket}, e)
}

// refreshEntry recomputes what the entry e inherits. s must not be visible to other goroutines yet.
// Older sets share e, so it is copied instead of modified.
func (s *Set) refreshEntry(k bucketKey, e *entry) {
	updated := *e
	s.computeDerivedFields(k, &updated)
	s.putEntry(k, e, &updated)
}

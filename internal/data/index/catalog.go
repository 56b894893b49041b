package index

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// These are the names of the stored metadata that affect terms.
const (
	headerPrefix    = "x-riak-index-" // one pair for each term
	contentEncoding = "content-encoding"
)

// headersID identifies the index of all header terms.
const headersID storage.IndexID = terms.RulesVersion

// definition is one index. The key of an entry is:
//
//	type and bucket | term | key                       in a declared index
//	type and bucket | hash of the field | term | key   in the index of header terms
type definition struct {
	id storage.IndexID
	// sharedID names the index in messages and continuations. It differs from id if only the local entries have had to be rebuilt.
	sharedID storage.IndexID
	scope    props.Scope // zero for the index of header terms
	terms.Declaration
	extractor *terms.Extractor // nil for the index of header terms
}

var headersIndex = &definition{id: headersID, sharedID: headersID}

// newDefinition returns the index of a declaration. Its id changes with everything that its entries depend on.
func newDefinition(scope props.Scope, d terms.Declaration) *definition {
	rules := wire.AppendUint(nil, terms.RulesVersion)
	sharedID := hashDeclaration(rules, scope, d)

	id := sharedID
	if len(d.Pointers) > 1 {
		id = hashDeclaration(wire.AppendUint(rules, terms.JoinedRulesVersion), scope, d)
	}
	return &definition{id, sharedID, scope, d, terms.NewExtractor([]terms.Declaration{d})}
}

func hashDeclaration(rules []byte, scope props.Scope, d terms.Declaration) storage.IndexID {
	b := slices.Clone(rules)
	for _, s := range append([]string{scope.Type, scope.Bucket, d.Field}, d.Pointers...) {
		b = wire.AppendBytes(b, s)
	}

	sum := sha256.Sum256(b)
	return storage.IndexID(binary.BigEndian.Uint64(sum[:]))
}

// entryPrefix returns what the keys of a field's entries in one bucket start with. bucketPrefix is the encoding of the
// type and the bucket.
func (d *definition) entryPrefix(bucketPrefix, field string) string {
	if d != headersIndex {
		return bucketPrefix
	}
	h := fnv.New64a()      // A collision only causes surplus entries.
	h.Write([]byte(field)) // This never fails.
	return string(h.Sum([]byte(bucketPrefix)))
}

// bucketIndexes holds the declared indexes that a bucket's records have entries in.
type bucketIndexes struct {
	// list has the bucket's own indexes, followed by those of its type. The type's index of a field is maintained even if
	// the bucket declares that field differently, because the bucket may drop its declaration at any time.
	list      []*definition
	own       []*definition    // the start of list
	extractor *terms.Extractor // for all of list
}

// newBucketIndexes returns the indexes of a bucket or type, or nil if it only inherits indexes.
func newBucketIndexes(scope props.Scope, declared []terms.Declaration, inherited []*definition) *bucketIndexes {
	var own []*definition
	for _, d := range declared {
		if !slices.ContainsFunc(inherited, func(i *definition) bool { return i.Equal(d) }) {
			own = append(own, newDefinition(scope, d))
		}
	}
	if len(own) == 0 {
		return nil
	}

	list := slices.Concat(own, inherited)
	declarations := make([]terms.Declaration, len(list))
	for i, d := range list {
		declarations[i] = d.Declaration
	}
	return &bucketIndexes{list, own, terms.NewExtractor(declarations)}
}

// ownIndexes returns the indexes that are not inherited. b may be nil.
func (b *bucketIndexes) ownIndexes() []*definition {
	if b == nil {
		return nil
	}
	return b.own
}

// catalog holds the indexes that one version of the bucket properties declares. It is immutable, and implements
// storage.Indexer.
type catalog struct {
	byScope       *props.ScopeMap[*bucketIndexes]
	expiryByScope *props.ScopeMap[*definition] // see expiry.go
	drops         int                          // the number of indexes that were dropped on the way from emptyCatalog
}

// emptyCatalog has only the index of header terms.
var emptyCatalog = &catalog{byScope: new(props.ScopeMap[*bucketIndexes]), expiryByScope: new(props.ScopeMap[*definition])}

// declaredText returns the property "indexes" that a bucket or type sets or inherits. set may be nil.
func declaredText(set *props.Set, scope props.Scope) string {
	if set == nil {
		return ""
	}
	return props.Indexes.Get(set.Bucket(scope.Type, scope.Bucket))
}

// updated returns the catalog of the properties after, given that c is the catalog of before, which
// is nil for emptyCatalog. It returns c if no index differs. It leaves out invalid
// declarations and reports them in the error, although package props lets none through.
func (c *catalog) updated(before, after *props.Set) (*catalog, error) {
	differs := func(scope props.Scope) bool { return declaredText(before, scope) != declaredText(after, scope) }

	next := c
	var errs []error
	for _, scope := range after.ChangedSince(before) {
		hasOtherDeclarations := differs(scope) || differs(props.Scope{Type: scope.Type})
		hasToggledLog := hasOwnLog(before, scope) != hasOwnLog(after, scope)
		if next == c && (hasOtherDeclarations || hasToggledLog) {
			next = c.clone()
		}

		if hasToggledLog {
			next.setExpiryIndex(scope, hasOwnLog(after, scope))
		}
		if !hasOtherDeclarations {
			continue
		}
		if err := next.declare(scope, declaredText(after, scope)); err != nil {
			errs = append(errs, fmt.Errorf("bucket %q of type %q: %w", scope.Bucket, scope.Type, err))
		}
	}
	return next, errors.Join(errs...)
}

func (c *catalog) clone() *catalog {
	return &catalog{byScope: c.byScope.Clone(), expiryByScope: c.expiryByScope.Clone(), drops: c.drops}
}

// declare replaces the indexes of a bucket or type in a catalog that is not in use yet. A type must
// be declared before its buckets.
func (c *catalog) declare(scope props.Scope, text string) (err error) {
	var declared []terms.Declaration
	if text != "" {
		declared, err = terms.ParseDeclarations(text)
	}
	var inherited []*definition
	if scope.Bucket != "" {
		inherited = c.byScope.Get(props.Scope{Type: scope.Type}).ownIndexes()
	}
	indexes := newBucketIndexes(scope, declared, inherited)

	for _, old := range c.byScope.Get(scope).ownIndexes() {
		if !slices.ContainsFunc(indexes.ownIndexes(), func(d *definition) bool { return d.id == old.id }) {
			c.drops++
		}
	}
	c.byScope.Set(scope, indexes)
	return err
}

// since returns the index of header terms, and the indexes of the scopes that differ in old.
func (c *catalog) since(old *catalog) []*definition {
	list := []*definition{headersIndex}
	for _, indexes := range c.byScope.ChangedSince(old.byScope) {
		list = append(list, indexes.ownIndexes()...)
	}
	for _, d := range c.expiryByScope.ChangedSince(old.expiryByScope) {
		if d != nil {
			list = append(list, d)
		}
	}
	return list
}

func (c *catalog) all() []*definition { return c.since(emptyCatalog) }

// indexesOf returns the declared indexes of a bucket, or nil if it has none.
func (c *catalog) indexesOf(typ, bucket string) *bucketIndexes {
	typ = cmp.Or(typ, ring.DefaultType)
	if own := c.byScope.Get(props.Scope{Type: typ, Bucket: bucket}); own != nil {
		return own
	}
	return c.byScope.Get(props.Scope{Type: typ})
}

// lookup returns the index that serves the queries for a field of a bucket.
func (c *catalog) lookup(typ, bucket, field string) *definition {
	if declared := c.indexesOf(typ, bucket); declared != nil {
		if i := slices.IndexFunc(declared.list, func(d *definition) bool { return d.Field == field }); i >= 0 {
			return declared.list[i]
		}
	}
	return headersIndex
}

// Indexes implements storage.Indexer.
func (c *catalog) Indexes() (ids []storage.IndexID) {
	for _, d := range c.all() {
		ids = append(ids, d.id)
	}
	return ids
}

// IndexesSince returns the indexes of the scopes that differ in old, and whether c has each index.
func (c *catalog) IndexesSince(old storage.Indexer) (isWanted map[storage.IndexID]bool, ok bool) {
	before, ok := old.(*catalog)
	if !ok {
		return nil, false
	}

	isWanted = map[storage.IndexID]bool{}
	for _, d := range before.since(c) {
		isWanted[d.id] = false
	}
	for _, d := range c.since(before) {
		isWanted[d.id] = true
	}
	return isWanted, true
}

// ReadsValues reports whether the entries of a record can depend on its values, and not only on their metadata.
func (c *catalog) ReadsValues(name string) bool {
	if c.byScope.Len() == 0 {
		return false
	}
	key, err := ring.ParseName(name)
	return err == nil && c.indexesOf(key.Type, key.Bucket) != nil
}

func hasHeaderTerms(s vclock.Sibling) bool {
	return slices.ContainsFunc(s.Meta, func(p vclock.Pair) bool { return strings.HasPrefix(p.Name, headerPrefix) })
}

// visitHeaderTerms visits the terms that were sent with a value as headers. Older versions have stored integers as they
// were written, and fields without a name.
func visitHeaderTerms(s *vclock.Sibling, visit func(field string, t terms.Term)) {
	for _, p := range s.Meta {
		field, isIndex := strings.CutPrefix(p.Name, headerPrefix)
		if !isIndex || s.Deleted {
			continue
		}
		if kind, ok := terms.KindOf(field); ok {
			if t, ok := terms.Parse(kind, p.Value); ok {
				visit(field, t)
			}
		}
	}
}

// mayBeJSON reports whether declarations apply to a sibling. Its content type matters only if it is that of a data type.
func mayBeJSON(s *vclock.Sibling) bool {
	isEncoded := func(p vclock.Pair) bool { return p.Name == contentEncoding && !strings.EqualFold(p.Value, "identity") }
	return !s.Deleted && !slices.ContainsFunc(s.Meta, isEncoded) && crdt.TypeOfContent(s.ContentType) == crdt.None
}

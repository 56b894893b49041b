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
	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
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
	id    storage.IndexID
	scope props.Scope // zero for the index of header terms
	terms.Declaration
	extractor *terms.Extractor // nil for the index of header terms
}

var headersIndex = &definition{id: headersID}

// newDefinition returns the index of a declaration. Its id changes with everything that its entries depend on.
func newDefinition(scope props.Scope, d terms.Declaration) *definition {
	b := wire.AppendUint(nil, terms.RulesVersion)
	for _, s := range append([]string{scope.Type, scope.Bucket, d.Field}, d.Pointers...) {
		b = wire.AppendBytes(b, s)
	}
	sum := sha256.Sum256(b)
	return &definition{storage.IndexID(binary.BigEndian.Uint64(sum[:])), scope, d, terms.NewExtractor([]terms.Declaration{d})}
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
	extractor *terms.Extractor // for all of list
}

func newBucketIndexes(list []*definition) *bucketIndexes {
	declarations := make([]terms.Declaration, len(list))
	for i, d := range list {
		declarations[i] = d.Declaration
	}
	return &bucketIndexes{list, terms.NewExtractor(declarations)}
}

// catalog holds the indexes that one version of the bucket properties declares. It is immutable, and implements
// storage.Indexer.
type catalog struct {
	all     []*definition // starts with headersIndex; the others are sorted by id
	byScope map[props.Scope]*bucketIndexes
}

// declaredTexts returns the property "indexes" of each bucket and type that declares or inherits any index.
func declaredTexts(set *props.Set) map[props.Scope]string {
	texts := map[props.Scope]string{}
	for scope, p := range set.Customized() {
		if text := props.Indexes.Get(p); text != "" {
			texts[scope] = text
		}
	}
	return texts
}

// newCatalog returns the catalog for the result of declaredTexts. It leaves out invalid declarations and reports them in
// the error, although package props lets none through.
func newCatalog(texts map[props.Scope]string) (*catalog, error) {
	c := &catalog{all: []*definition{headersIndex}, byScope: map[props.Scope]*bucketIndexes{}}
	var errs []error
	for _, ofTypes := range []bool{true, false} {
		for scope, text := range texts {
			if (scope.Bucket == "") != ofTypes {
				continue
			}
			declarations, err := terms.ParseDeclarations(text)
			if err != nil {
				errs = append(errs, fmt.Errorf("bucket %q of type %q: %w", scope.Bucket, scope.Type, err))
			}
			c.addScope(scope, declarations)
		}
	}
	slices.SortFunc(c.all[1:], func(a, b *definition) int { return cmp.Compare(a.id, b.id) })
	return c, errors.Join(errs...)
}

// addScope adds the declarations of a bucket or type, except for those that a bucket shares with its type.
func (c *catalog) addScope(scope props.Scope, declarations []terms.Declaration) {
	var own, inherited []*definition
	if ofType := c.byScope[props.Scope{Type: scope.Type}]; ofType != nil {
		inherited = ofType.list
	}
	for _, d := range declarations {
		if !slices.ContainsFunc(inherited, func(i *definition) bool { return i.Equal(d) }) {
			own = append(own, newDefinition(scope, d))
		}
	}
	if len(own) > 0 {
		c.all, c.byScope[scope] = append(c.all, own...), newBucketIndexes(slices.Concat(own, inherited))
	}
}

// indexesOf returns the declared indexes of a bucket, or nil if it has none.
func (c *catalog) indexesOf(typ, bucket string) *bucketIndexes {
	typ = cmp.Or(typ, ring.DefaultType)
	if own := c.byScope[props.Scope{Type: typ, Bucket: bucket}]; own != nil {
		return own
	}
	return c.byScope[props.Scope{Type: typ}]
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
func (c *catalog) Indexes() []storage.IndexID {
	ids := make([]storage.IndexID, len(c.all))
	for i, d := range c.all {
		ids[i] = d.id
	}
	return ids
}

// ReadsValues reports whether the entries of a record can depend on its values, and not only on their metadata.
func (c *catalog) ReadsValues(name string) bool {
	if len(c.byScope) == 0 {
		return false
	}
	key, err := ring.ParseName(name)
	return err == nil && c.indexesOf(key.Type, key.Bucket) != nil
}

// Entries implements storage.Indexer. Every sibling that is not a tombstone has entries, even if it has expired or loses
// under last-write-wins, because the time, the bucket's properties and the other replicas decide what a read shows.
func (c *catalog) Entries(name string, o vclock.Object) (entries []storage.IndexEntry) {
	if len(c.byScope) == 0 && !slices.ContainsFunc(o.Siblings, hasHeaderTerms) {
		return nil
	}
	key, err := ring.ParseName(name)
	if err != nil {
		return nil // No query can name this record.
	}
	bucketPrefix, declared := name[:len(name)-len(key.Key)], c.indexesOf(key.Type, key.Bucket)
	add := func(d *definition, field string, t terms.Term) {
		entries = append(entries, storage.IndexEntry{Index: d.id, Key: d.entryPrefix(bucketPrefix, field) + t.Encode() + key.Key})
	}
	for i := range o.Siblings {
		s := &o.Siblings[i]
		visitHeaderTerms(s, func(field string, t terms.Term) {
			add(headersIndex, field, t)
			for i := 0; declared != nil && i < len(declared.list); i++ {
				if declared.list[i].Field == field {
					add(declared.list[i], field, t)
				}
			}
		})
		if declared != nil && mayBeJSON(s) {
			declared.extractor.Extract(s.Value, func(i int, t terms.Term) { add(declared.list[i], "", t) })
		}
	}
	slices.SortFunc(entries, func(a, b storage.IndexEntry) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), strings.Compare(a.Key, b.Key))
	})
	return slices.Compact(entries)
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

package index

import (
	"bytes"
	"hash/maphash"
	"slices"

	"cartwheel/internal/base/jsonsyntax"
	"cartwheel/internal/data/index/terms"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Entries implements storage.Indexer. Every sibling that is not a tombstone has entries for queries,
// even if it has expired or loses under last-write-wins, because the time, the bucket's properties
// and the other replicas decide what a read shows.
func (c *catalog) Entries(name string, o vclock.Object) storage.IndexEntries {
	expiries := c.expiryEntries(name, o)
	hasHeaders := slices.ContainsFunc(o.Siblings, hasHeaderTerms)
	mayHaveTerms := hasHeaders || len(o.Siblings) > 0 && c.ReadsValues(name)
	if !mayHaveTerms && len(expiries) == 0 {
		return nil
	}

	key, err := ring.ParseName(name)
	if err != nil {
		return nil // No query can name this record.
	}
	bucketPrefix := name[:len(name)-len(key.Key)]
	declared, siblings := c.indexesOf(key.Type, key.Bucket), o.Siblings

	return func(yield func(storage.IndexEntry) bool) {
		for _, e := range expiries {
			if !yield(e) {
				return
			}
		}

		stream := entryStream{bucketPrefix: bucketPrefix, key: key.Key, yield: yield}
		for i := 0; i < len(siblings) && !stream.isStopped; i++ {
			stream.addSibling(&siblings[i], declared)
		}
	}
}

// MayLackEntries reports whether a ready index may lack entries of a stored object. Releases up to
// 0.14.0 found no terms in very deeply nested JSON, which is too rare to rebuild every index for.
func (c *catalog) MayLackEntries(name string, o vclock.Object) bool {
	isTooDeep := func(s vclock.Sibling) bool {
		return jsonsyntax.IsDeeperThan(bytes.TrimPrefix(s.Value, []byte("\ufeff")), jsonsyntax.MaxDepth)
	}
	isLarge := o.ValueBytes() > jsonsyntax.MaxDepth
	return isLarge && c.ReadsValues(name) && slices.ContainsFunc(o.Siblings, isTooDeep)
}

// maxSeenTerms limits the terms that a stream remembers in order not to repeat their entries. At the
// limit, it forgets them all.
const maxSeenTerms = 4096

// entryStream turns the terms of one record into entries.
type entryStream struct {
	bucketPrefix, key string
	yield             func(storage.IndexEntry) bool
	isStopped         bool            // yield has returned false
	seen              map[uint64]bool // by the hash of a seenTerm
}

type seenTerm struct {
	index          storage.IndexID
	field, encoded string
}

// addSibling yields the entries of a sibling. declared may be nil.
func (s *entryStream) addSibling(sibling *vclock.Sibling, declared *bucketIndexes) {
	var list []*definition
	if declared != nil {
		list = declared.list
	}

	visitHeaderTerms(sibling, func(field string, t terms.Term) {
		s.addTerm(headersIndex, field, t)
		for _, d := range list {
			if d.Field == field {
				s.addTerm(d, field, t)
			}
		}
	})

	if declared != nil && mayBeJSON(sibling) {
		declared.extractor.Extract(sibling.Value, func(i int, t terms.Term) { s.addTerm(list[i], list[i].Field, t) })
	}
}

func (s *entryStream) addTerm(d *definition, field string, t terms.Term) {
	if s.isStopped {
		return
	}
	encoded := t.Encode()
	hash := maphash.Comparable(termSeed, seenTerm{d.id, field, encoded})
	if s.seen[hash] {
		return
	}

	if s.seen == nil || len(s.seen) == maxSeenTerms {
		s.seen = map[uint64]bool{}
	}
	s.seen[hash] = true

	entry := storage.IndexEntry{Index: d.id, Key: d.entryPrefix(s.bucketPrefix, field) + encoded + s.key}
	s.isStopped = !s.yield(entry)
}

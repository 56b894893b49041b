package index

import (
	"encoding/binary"
	"slices"

	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Each bucket or type with a change log has an index of expiry times, from which package feed logs the expiries. No query
// can name that index. The key of an entry is:
//
//	the first whole second at which a value has expired (8 bytes) | the record's name

const expirySecondBytes = 8

// expiryField is no valid name of a declared index, so the ids of the two kinds of indexes differ.
const expiryField = "$expiry"

// ExpiryID identifies the index of expiry times of a bucket or type that has a change log.
func ExpiryID(logScope props.Scope) ID {
	return hashDeclaration(nil, logScope, terms.Declaration{Field: expiryField})
}

// ExpiryPrefix returns what the keys of the entries for one second, in Unix time, start with.
func ExpiryPrefix(second int64) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(second)))
}

// ParseExpiryEntry returns the second and the record's name in the key of an entry.
func ParseExpiryEntry(key string) (second int64, name string) {
	return int64(binary.BigEndian.Uint64([]byte(key[:expirySecondBytes]))), key[expirySecondBytes:]
}

func (d *definition) isExpiryIndex() bool { return d.Field == expiryField }

// hasOwnLog reports whether a bucket or type has a change log of its own. set may be nil.
func hasOwnLog(set *props.Set, scope props.Scope) bool {
	if set == nil {
		return false
	}
	logScope, retention := set.ChangeFeed(scope.Type, scope.Bucket)
	return logScope == scope && retention > 0
}

// setExpiryIndex adds or removes the index of expiry times of a bucket or type, in a catalog that is not in use yet.
func (c *catalog) setExpiryIndex(scope props.Scope, isWanted bool) {
	if !isWanted {
		c.expiryByScope.Set(scope, nil)
		c.drops++
		return
	}
	c.expiryByScope.Set(scope, &definition{id: ExpiryID(scope), scope: scope, Declaration: terms.Declaration{Field: expiryField}})
}

// expiryEntries returns the distinct entries of a record in the index of expiry times. It works for stubs too.
func (c *catalog) expiryEntries(name string, o vclock.Object) (entries []storage.IndexEntry) {
	if c.expiryByScope.Len() == 0 || !o.Expires() {
		return nil
	}
	d := c.expiryIndexOf(name)
	if d == nil {
		return nil
	}

	for i := range o.Siblings {
		s := &o.Siblings[i]
		if s.Deleted || s.Expiry == 0 || s.Expiry == crdt.Never {
			continue
		}

		second := (s.Expiry + 999) / 1000
		e := storage.IndexEntry{Index: d.id, Key: ExpiryPrefix(second) + name}
		if !slices.Contains(entries, e) {
			entries = append(entries, e)
		}
	}
	return entries
}

// expiryIndexOf returns the index of expiry times that covers a record, or nil.
func (c *catalog) expiryIndexOf(name string) *definition {
	key, err := ring.ParseName(name)
	if err != nil {
		return nil // No feed can name this record.
	}
	if ofType := c.expiryByScope.Get(props.Scope{Type: key.Type}); ofType != nil {
		return ofType
	}
	return c.expiryByScope.Get(props.Scope{Type: key.Type, Bucket: key.Bucket})
}

package claims

import (
	"cartwheel/internal/data/replica"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// DefaultLimit is the number of stored ids from which a node refuses further claims.
const DefaultLimit = 100_000_000

// LimitedStore is a store that assigns no dot to a claim while it holds Limit ids. It still accepts the writes that end a
// claim, and the claims that other owners have accepted.
type LimitedStore struct {
	replica.Store
	Count func() int64 // returns the number of records for which IsClaim is true; must not block
	Limit int64
}

// Put refuses a claim as too large, because every release passes that refusal on without trying another owner.
func (s LimitedStore) Put(p storage.Put) {
	isClaim := IsClaim(p.Key.Name) && len(p.Write.Value) == 0 && !p.Write.Deleted
	if isClaim && s.Count() >= s.Limit {
		p.Done(vclock.Object{}, &storage.TooLargeError{Size: s.Limit + 1, Limit: s.Limit})
		return
	}
	s.Store.Put(p)
}

package bulk

// This file has the pure rules by which an import verifies a bucket, and decides whether it may delete keys.

// lastPassLists is how often every pass except a quick one lists keys and buckets. Each list asks one replica of each partition, and
// consecutive lists may ask the same replicas.
const lastPassLists = 5

// listSet is the set of lists that contain a name. Bit i stands for Riak's complete list number i.
type listSet uint8

const (
	inPartialList listSet = 1 << (lastPassLists + iota) // a list of Riak that ended with an error
	inCartwheel                                         // the list of the target bucket
)

// isMissedByAList reports whether one of Riak's first n complete lists lacks the name.
func (s listSet) isMissedByAList(n int) bool {
	all := listSet(1)<<n - 1
	return s&all != all
}

// isOnlyInCartwheel reports whether Riak has never listed the name.
func (s listSet) isOnlyInCartwheel() bool { return s == inCartwheel }

// wasDeletedInRiak reports whether a key without a value in Riak has once had one. Any other key may have been written
// directly to Cartwheel.
func wasDeletedInRiak(lists listSet, tombstone bool) bool {
	return tombstone || !lists.isOnlyInCartwheel()
}

// InRiak returns the number of processed keys that have a value in Riak, or may have one because
// they failed.
func (p ImportResult) InRiak() int64 { return p.Copied + p.Same + p.Differ + p.Gone + p.Failed }

// listsAgree reports whether Riak has finished all lists, and each had every key that is known to have a value.
func (p ImportResult) listsAgree() bool { return p.ListError == nil && p.Unlisted == 0 }

// Verified reports whether Riak's lists agree, every listed key has the same values in both clusters, no key is only in
// Cartwheel, and Cartwheel counts at least as many keys as Riak.
func (p ImportResult) Verified() bool {
	keysMatch := p.Copied+p.Same == p.InRiak() && p.Stale == 0 && p.InCartwheel >= p.InRiak()
	return p.Refused == nil && p.listsAgree() && keysMatch
}

// whyNotDelete returns the reason why the surplus keys of a bucket must stay, or "" if they may be deleted.
func whyNotDelete(p ImportResult, completeLists int, bucketListsAgree bool) string {
	switch {
	case completeLists < lastPassLists:
		return "Riak has not listed the whole bucket"
	case !p.listsAgree() || !bucketListsAgree:
		return "Riak's lists disagree"
	case p.Listed == 0:
		return `Riak lists no keys in this bucket; if that is right, use "cartwheel bucket drop"`
	}
	return ""
}

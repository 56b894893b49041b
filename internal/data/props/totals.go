package props

// totals summarizes the entries of a Set. A node needs these figures after every change of the
// properties, and must not visit every bucket to compute them.
type totals struct {
	customBuckets int    // number of buckets with properties of their own
	types         int    // number of bucket types that exist
	zoned         int    // number of entries that use local_quorum or each_quorum
	bytes         int    // sum of the lengths of the encoded buckets
	digest        uint64 // XOR of the entries' sums
	placement     uint64 // XOR of the entries' nValHashes

	writeRules map[writeRule]int // number of entries with each rule; it has no zeros
}

// writeRule is the part of a bucket's properties that the view of the cluster depends on. There are
// few distinct rules, even if every bucket has its own ttl or indexes.
type writeRule struct {
	nVal           int
	isConsistent   bool
	hasLocalQuorum bool // the quorums of a write or a delete need only one zone
}

// addToTotals adds e to the totals, or subtracts it if sign is -1.
func (t *totals) addToTotals(k bucketKey, e *entry, sign int) {
	t.bytes += sign * len(e.encoded)
	t.digest ^= e.sum
	t.placement ^= e.nValHash
	switch {
	case k.isType() && e.definesType():
		t.types += sign
	case e.countExplicit() > 0:
		t.customBuckets += sign
	}
	if e.parsed.hasZonedQuorums() {
		t.zoned += sign
	}

	if t.writeRules == nil {
		t.writeRules = map[writeRule]int{}
	}
	rule := e.parsed.writeRule()
	t.writeRules[rule] += sign
	if t.writeRules[rule] == 0 {
		delete(t.writeRules, rule)
	}
}

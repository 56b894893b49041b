package scan

// mode selects the contents and the order of a page. The numbers are part of the protocol.
type mode uint8

const (
	keysSequential   mode = iota // keys, one partition after another
	keysSorted                   // keys of all partitions, merged and sorted
	bucketNames                  // buckets of all partitions, merged in storage order
	countKeys                    // only the number of keys, one partition after another
	keysWithVersions             // like keysSorted, but with deleted keys, and each key is followed by its versions

	liveObjects // like keysSorted, and each key is followed by its object, unless that object is large
	allObjects  // like keysWithVersions, with the whole object unless it is large
	records     // the whole names and objects of one partition, including the deleted ones
	indexHits   // the positions of an index in which a record has a wanted term, each followed by that hit

	numModes
)

// isSequential reports whether the partitions are scanned one after another instead of being
// merged.
func (m mode) isSequential() bool { return m == keysSequential || m == countKeys }

// hasPayloads reports whether each name of a page is followed by a second field.
func (m mode) hasPayloads() bool { return m >= keysWithVersions }

// hasDeleted reports whether a page also has the keys that a read of this replica would not find.
func (m mode) hasDeleted() bool { return m == keysWithVersions || m == allObjects || m == records }

// hasValues reports whether a page can contain values.
func (m mode) hasValues() bool { return m >= liveObjects }

// forMerge returns the mode in which a read of mode m asks replicas that may differ, and hints.
func (m mode) forMerge() mode {
	switch m {
	case keysSequential, keysSorted, countKeys:
		return keysWithVersions
	case liveObjects:
		return allObjects
	}
	return m
}

// maxPartitions returns the most partitions that one request may have.
func (m mode) maxPartitions() uint64 {
	switch m {
	case records:
		return 1
	case indexHits:
		return maxPartitions
	}
	return maxPagePartitions
}

package scan

// maxPreloadRecords limits the records of a partition that are preloaded for a long list. They reach
// into most of the partition's tables, and the store's read-ahead continues from there.
const maxPreloadRecords = 64

// preloadRecords returns how many records of each partition a request will probably need.
func preloadRecords(req *request) int {
	switch {
	case req.mode == bucketNames:
		return minWalkRecords // Each of them costs a seek.
	case req.maxNames > 0:
		return min(maxPreloadRecords, namesPerWalk(req.maxNames, len(req.partitions)))
	}
	return maxPreloadRecords
}

// tryPartition makes the moves with which the page will start to walk a partition. It runs
// concurrently, so it must not modify p. The real walk reports any error.
func (p *pageBuilder) tryPartition(w Walker, partition uint16) {
	p.active.noteDiskWait()
	defer p.active.noteProgress()

	bound := p.nameRange.firstBound()
	if !p.req.mode.isSequential() {
		bound = max(bound, p.req.from)
	}
	bytesLeft := p.budget.bytesRead / int64(len(p.req.partitions))

	hasRecord := w.Seek(partition, p.nameRange.base+bound)
	for records := preloadRecords(p.req); hasRecord && records > 0 && bytesLeft > 0; records-- {
		p.active.noteProgress()
		bytesLeft -= w.Bytes()
		hasRecord = p.passRecord(w, partition)
	}
}

// passRecord moves w to the next record that a walk would visit if the current record were live.
func (p *pageBuilder) passRecord(w Walker, partition uint16) (hasRecord bool) {
	names := &p.nameRange
	act, entry, next, err := names.matchRecord(w.Name()[len(names.base):])

	switch {
	case err != nil || act == actionStop:
		return false
	case act == actionSkip:
		return w.Seek(partition, names.base+next)
	case names.buckets:
		return w.Seek(partition, names.base+names.boundAfter(string(entry)))
	}
	return w.Next()
}

package derived

import "cartwheel/ring"

// BucketWatch waits for the next entry of one bucket in a change log. The buckets of a type share
// a log. If each reader had to wake up for the entries of the other buckets, or to read them later,
// the cost of a write would grow with the number of watched buckets.
type BucketWatch struct {
	data    *Data
	log     *changeLog
	bucket  string
	changed chan struct{}

	// quietThrough is the end of the log when the watch ended. The lock of data guards it.
	quietThrough uint64
}

func (d *Data) WatchBucket(scope, bucket string) (state ChangeLog, watch *BucketWatch, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	log := d.mu.logs[scope]
	if log == nil || d.isResettingLocked() {
		return ChangeLog{}, nil, false
	}

	if log.watches == nil {
		log.watches = map[string]map[*BucketWatch]bool{}
	}
	if log.watches[bucket] == nil {
		log.watches[bucket] = map[*BucketWatch]bool{}
	}
	watch = &BucketWatch{data: d, log: log, bucket: bucket, changed: make(chan struct{})}
	log.watches[bucket][watch] = true
	return log.ChangeLog, watch, true
}

// Changed returns a channel that is closed when the bucket has a new entry, when the log is
// discarded, or when the watch is stopped.
func (w *BucketWatch) Changed() <-chan struct{} { return w.changed }

// Stop ends the watch. It returns a position in the log up to which the bucket has had no entry
// since the watch began, so a reader that was at the end of the log can continue from there.
func (w *BucketWatch) Stop() (quietThrough uint64) {
	w.data.mu.Lock()
	defer w.data.mu.Unlock()
	if w.log.watches[w.bucket][w] {
		w.endLocked()
	}
	return w.quietThrough
}

func (w *BucketWatch) endLocked() {
	w.quietThrough = w.log.End
	close(w.changed)

	delete(w.log.watches[w.bucket], w)
	if len(w.log.watches[w.bucket]) == 0 {
		delete(w.log.watches, w.bucket)
	}
}

// endWatchesOfLocked ends the watches of the buckets that hold the named records. It must be called
// before the end of the log moves past the entries of those records.
func (l *changeLog) endWatchesOfLocked(names []string) {
	for _, name := range names {
		key, err := ring.ParseName(name)
		if err != nil {
			continue // An invalid name belongs to no bucket that can be watched.
		}
		for watch := range l.watches[key.Bucket] {
			watch.endLocked()
		}
	}
}

// wakeAllLocked wakes everything that waits for a log that is being discarded.
func (l *changeLog) wakeAllLocked() {
	l.wakeReadersLocked()
	for _, watches := range l.watches {
		for watch := range watches {
			watch.endLocked()
		}
	}
}

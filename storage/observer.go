package storage

import (
	"slices"

	"cartwheel/vclock"
)

// Observer receives a store's events. To follow the store, add an Observer to Config.Observers and
// set the callbacks for the events of interest; nil callbacks are skipped. Each event goes to all
// observers, in the order of the list, before the next event is reported on the same goroutine.
//
// Observer is a struct and not an interface, so that a new event does not break existing observers.
type Observer struct {
	// Committed is called for each local record that a batch has changed, with the object before
	// and after the batch. Changes of hints are not reported. The objects are shared and must not
	// be modified.
	//
	// The call comes after the batch is durable and readable, and before its operations are
	// acknowledged, so its duration adds to the latency of every write. It runs on the batch
	// writer's goroutine. It may run concurrently with other callbacks, but never with Scan.Began.
	// It must not block or call Close.
	Committed func(c Change, before, after vclock.Object)
	// AcceptsStubs says that Committed does not need the old value, so that before may be a stub (see
	// [vclock.Object.IsStub]). Otherwise every write must read the value that it replaces.
	AcceptsStubs bool

	// RecordCorrupt is called each time a local record is found to be corrupt, which means that
	// this node may have lost acknowledged writes of the record's partition. The call comes before
	// the read returns, and before a write that replaces the record is acknowledged. If the record
	// is unknown, the key's Name is empty or identifies a table block.
	//
	// RecordCorrupt may run on any goroutine. It must not block, and may call no method of the store
	// but Drop, which reports the record again.
	RecordCorrupt func(Key)

	// HintCorrupt is like RecordCorrupt, but for hints. The name is the hint's Key.Name, or
	// identifies a table block.
	HintCorrupt func(name string)

	// StoreCorrupt is called when any partition may have lost writes. A non-empty name identifies
	// corruption that remains in its table and may be reported again. The name is empty for an
	// event that does not repeat.
	//
	// StoreCorrupt may run on any goroutine, also during Open. It must not call the store.
	StoreCorrupt func(name string)

	// MetadataCorrupt is called when a corrupt table block may have held the store's promises for
	// linearizable keys, so that they may be lower after the next Open. Raising the floor writes
	// them again.
	//
	// MetadataCorrupt may run on any goroutine, also during Open. It must not call the store.
	MetadataCorrupt func()

	// Reverted is called when overwritten or dropped records may reappear, before any reader can
	// see them. This affects the hints, and the local records of the listed partitions or, if all
	// is set, of every partition.
	//
	// Reverted may run on any goroutine, also during Open. It must not call the store.
	Reverted func(partitions []uint16, all bool)
}

// observers is a list of observers. Each method reports one event to the whole list.
type observers []Observer

func (list observers) notifyCommitted(c Change, before, after vclock.Object) {
	for _, o := range list {
		if o.Committed != nil {
			o.Committed(c, before, after)
		}
	}
}

func (list observers) notifyRecordCorrupt(k Key) {
	for _, o := range list {
		if o.RecordCorrupt != nil {
			o.RecordCorrupt(k)
		}
	}
}

// notifyHintCorrupt calls each observer's HintCorrupt callback. name identifies the corrupt hint or
// table block.
func (list observers) notifyHintCorrupt(name string) {
	for _, o := range list {
		if o.HintCorrupt != nil {
			o.HintCorrupt(name)
		}
	}
}

// notifyStoreCorrupt calls each observer's StoreCorrupt callback, to report that any partition may
// have lost writes. name is empty, or identifies corruption that may be reported again.
func (list observers) notifyStoreCorrupt(name string) {
	for _, o := range list {
		if o.StoreCorrupt != nil {
			o.StoreCorrupt(name)
		}
	}
}

func (list observers) notifyMetadataCorrupt() {
	for _, o := range list {
		if o.MetadataCorrupt != nil {
			o.MetadataCorrupt()
		}
	}
}

// notifyReverted calls each observer's Reverted callback, to warn that overwritten or dropped
// records may reappear in the given partitions, or in every partition if all is set.
func (list observers) notifyReverted(partitions []uint16, all bool) {
	for _, o := range list {
		if o.Reverted != nil {
			o.Reverted(partitions, all)
		}
	}
}

// wantCommits reports whether any observer has a Committed callback.
func (list observers) wantCommits() bool {
	return slices.ContainsFunc(list, func(o Observer) bool { return o.Committed != nil })
}

// acceptStubs reports whether no observer needs the values that writes replace.
func (list observers) acceptStubs() bool {
	return !slices.ContainsFunc(list, func(o Observer) bool { return o.Committed != nil && !o.AcceptsStubs })
}

// Change describes what a batch did to one local record. Observer.Committed receives the changes in
// batch order. A Scan with Began reads a snapshot at a known position in that order, so the
// snapshot plus the later changes equals the current state. Anti-entropy can therefore maintain its
// Merkle trees without locking out writers.
//
// A failed batch fails the store, so no further changes are reported. Whether that batch was
// written is known only after the next start.
type Change struct {
	Key Key
	// Old and New are the digests ([vclock.Object.Digest]) of the object before and after the
	// batch. A missing object has the digest 0.
	Old, New uint64
	// Lost means that the old record was corrupt. Its digest is then unknown, and Old is 0.
	Lost bool
}

// objectDigest returns the digest of o, or 0 if o is missing.
func objectDigest(o vclock.Object) uint64 {
	if o.Missing() {
		return 0
	}
	return o.Digest()
}

// reportChanges calls Observer.Committed for each local record that the durable batch b has
// changed. Every write waits for this function, so it allocates nothing, and takes the old records
// from the batch instead of reading them again.
func (list observers) reportChanges(b *batch) {
	if !list.wantCommits() {
		return
	}
	for _, r := range b.dirty {
		if r.key.Hint != "" {
			continue
		}
		c := Change{
			Key: r.key, Lost: r.before.err != nil,
			Old: r.encoded.oldDigest, New: r.digest,
		}
		if c.Old != c.New || c.Lost { // Otherwise the batch created and dropped the record, or left it unchanged.
			list.notifyCommitted(c, r.before.record.Object, r.record.Object)
		}
	}
}

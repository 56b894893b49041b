package storage

import "cartwheel/vclock"

// `Mended` reports whether this program was built with the Badger patches.
//
// Deprecated: Use Patched.
func Mended() bool { return Patched() }

// Did reports whether the write with this request id has been applied to o.
//
// Deprecated: Use Applied.
func (s *Store) Did(k Key, id vclock.RequestID, o vclock.Object) bool { return s.Applied(k, id, o) }

// deprecatedObserver returns an Observer that calls the deprecated callbacks of c.
func (c Config) deprecatedObserver() Observer {
	o := Observer{RecordCorrupt: c.Damaged, HintCorrupt: c.DamagedHint, StoreCorrupt: c.DamagedAll, Reverted: c.Reverted}
	if changed, replaced := c.Changed, c.Replaced; changed != nil {
		o.Committed = func(c Change, before, after vclock.Object) {
			changed(c)
			if replaced != nil {
				replaced(c.Key.Partition, c.Key.Name, before, after)
			}
		}
	}
	return o
}

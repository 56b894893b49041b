package storage

import "cartwheel/vclock"

// checkPutLimits returns an error if the value of w, or the object that w would make of o, exceeds
// a configured limit. It runs before a dot is assigned. Merges can grow an object beyond the
// limits, so a put that does not make such an object larger is accepted. Otherwise no client could
// shrink it.
func (s *Store) checkPutLimits(o vclock.Object, w *vclock.Write) error {
	if n := int64(len(w.Value)); n > s.cfg.MaxValueBytes {
		return &TooLargeError{Size: n, Limit: s.cfg.MaxValueBytes}
	}
	if len(o.Siblings) < s.cfg.MaxSiblings && int64(o.Size())+writeSize(w) <= s.cfg.MaxObjectBytes {
		return nil // The put fits even if it replaces no sibling.
	}
	after := previewPut(o, w)
	if n := len(after.Siblings); n > s.cfg.MaxSiblings && n > len(o.Siblings) {
		return &TooManySiblingsError{Count: n, Limit: s.cfg.MaxSiblings}
	}
	if n := int64(after.Size()); n > s.cfg.MaxObjectBytes && n > int64(o.Size()) {
		return &TooLargeError{Size: n, Limit: s.cfg.MaxObjectBytes}
	}
	return nil
}

// previewPut returns the object that applying w to o would produce, for use in size checks. The new
// sibling has a placeholder dot with its own actor and the longest possible encoding, so the real
// object is never larger.
func previewPut(o vclock.Object, w *vclock.Write) vclock.Object {
	context := w.Context
	if w.TakeLocal {
		// The bucket keeps a single value, so the write replaces all local siblings, whether or not
		// the client has read them.
		context = context.Join(o.Clock)
	}
	const largest = ^uint64(0)
	dot := vclock.Dot{Actor: vclock.Actor{Run: largest, Epoch: largest}, Counter: largest}
	after := vclock.Object{Clock: o.Clock.Join(context).Join(vclock.Clock{dot})}
	for i := range o.Siblings {
		if s := &o.Siblings[i]; !context.Replaces(s) {
			after.Siblings = append(after.Siblings, *s)
		}
	}
	after.Siblings = append(after.Siblings, vclock.Sibling{
		Dot: dot, RequestID: w.RequestID, Time: vclock.Time(largest), Expiry: w.Expiry, Deleted: w.Deleted,
		ContentType: w.ContentType, Meta: w.Meta, Value: w.Value,
	})
	return after
}

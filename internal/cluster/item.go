package cluster

import (
	"context"
	"fmt"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// Item is an object that is being transferred to an owner of its key.
type Item struct {
	Partition uint16
	N         int // n_val of the key's bucket, which determines the owners; 0 means the cluster's default
	Name      string
	Object    vclock.Object
}

// ReadObject decodes field, which the caller has just read from r, as an object. It reports a
// decoding error through r, and returns the zero object if r has already failed.
func ReadObject(r *wire.Reader, field []byte) vclock.Object {
	if r.Err() != nil {
		return vclock.Object{}
	}
	o, err := vclock.DecodeObject(field)
	if err != nil {
		r.Fail("%v", err)
	}
	return o
}

// Sender transfers objects to a member, which merges them into its store. Members are identified by
// UUID.
type Sender interface {
	// Send blocks until the member has responded for all items or the transfer fails. The member
	// can throttle the transfer. acked[i] is true if the member has stored items[i] durably, and
	// err is nil if that holds for all items. A [RefusedError] means that the member has processed
	// every item. After any other error, the caller should back off before it sends to that member
	// again.
	Send(ctx context.Context, member string, items []Item) (acked []bool, err error)
}

// RefusedError means that a member responded but did not store some of the items. Sending it other
// items may still succeed.
type RefusedError struct {
	Member  string
	Refused int    // number of items that the member does not own
	Failed  int    // number of items that the member's store rejected
	Text    string // the member's error message for the first such item
}

func (e *RefusedError) Error() string {
	if e.Refused == 0 {
		return fmt.Sprintf("member %s could not store %d of the objects: %s", e.Member, e.Failed, e.Text)
	}
	return fmt.Sprintf("member %s rejected %d of the objects because it does not own them, and failed to store %d: %s", e.Member, e.Refused, e.Failed, e.Text)
}

// AppendOptionalObject appends an object with its length. A missing object takes one byte.
func AppendOptionalObject(b []byte, o vclock.Object) []byte {
	if o.Missing() {
		return append(b, 0)
	}
	return o.Append(wire.AppendUint(b, o.Size()))
}

// ReadOptionalObject reads what [AppendOptionalObject] has written. The object's values alias the input.
func ReadOptionalObject(r *wire.Reader) vclock.Object {
	encoded := r.Bytes()
	if len(encoded) == 0 {
		return vclock.Object{}
	}
	return ReadObject(r, encoded)
}

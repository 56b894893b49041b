package cluster

import (
	"context"
	"fmt"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// Item is one object on its way to an owner of its key.
type Item struct {
	Partition uint16
	N         int // n_val of the key's bucket, which decides who owns it; 0: the cluster's
	Name      string
	Object    vclock.Object
}

// ReadObject reads an object from a field of its own.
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

// Sender moves objects to a member, named by its uuid, which merges them.
type Sender interface {
	// Send blocks until the member has answered for all items, or no longer can, at a pace that it sets. acked is
	// aligned with items: true where the member has the item durably. err is nil if all are. A [RefusedError] says
	// that the member looked at every item; after any other error it is of no use to ask it again soon.
	Send(ctx context.Context, member string, items []Item) (acked []bool, err error)
}

// RefusedError says that a member answered, and has not taken some of the items. Others may fare better.
type RefusedError struct {
	Member  string
	Refused int    // items that it does not own
	Failed  int    // items that its store did not take
	Text    string // its words for the first of them
}

func (e *RefusedError) Error() string {
	if e.Refused == 0 {
		return fmt.Sprintf("member %s could not store %d of the objects: %s", e.Member, e.Failed, e.Text)
	}
	return fmt.Sprintf("member %s rejected %d of the objects because it does not own them, and failed to store %d: %s", e.Member, e.Refused, e.Failed, e.Text)
}

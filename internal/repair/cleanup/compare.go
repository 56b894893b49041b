package cleanup

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// After a change of the ring the owners have nearly every stray, or a later version of it. So a former owner asks before it
// sends, with the clock of each stray. Digests would not do: clients go on writing, and a digest cannot tell a later
// version from an earlier one.
//
//	question = count (shared name-rest clock)*      shared: bytes that the name has in common with the one before
//	answer   = has*                                 one byte for each

// maxAsked bounds the reads that one question costs an owner. A longer question is malformed.
const maxAsked = 256

var errMalformed = errors.New("malformed message about misplaced records")

// hasEndpoint asks an owner which versions it has. The caller deletes its misplaced records on the
// strength of the response, so a stale store must not respond.
var hasEndpoint = rpc.Raw(cluster.KindHas, rpc.ServesObjects)

// Ask returns the [Config].Has that asks owners with cluster.KindHas. [Answer] is the other side.
func Ask(call cluster.Call) func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error) {
	return func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error) {
		answer, err := hasEndpoint.Call(ctx, call, owner, encodeQuestion(items))
		if err != nil {
			return nil, err
		}
		r, has := wire.Read(answer, errMalformed), make([]bool, len(items))
		for i := range has {
			has[i] = r.Bool()
		}
		return has, r.End()
	}
}

// Copies are the records of an owner.
type Copies interface {
	// Get returns an object, the zero one if it is missing.
	Get(partition uint16, name string) (vclock.Object, error)
	// Merge calls done when the object, and all that was stored before it, is on the disk.
	Merge(partition uint16, name string, o vclock.Object, done func(error))
}

// Answer says which of the strays in a question this node owns and has durably. It waits for the disk. v may be nil.
func Answer(v *cluster.View, copies Copies, question []byte) (answer []byte, err error) {
	if v == nil {
		return nil, errors.New("this node has no ring yet")
	}
	items, err := decodeQuestion(question)
	if err != nil {
		return nil, err
	}
	var last cluster.Item
	for _, stray := range items {
		own := cluster.Item{Partition: v.Ring.Partition(stray.Name), Name: stray.Name}
		// A record that cannot be read counts as missing: the stray replaces it.
		own.Object, err = copies.Get(own.Partition, own.Name)
		has := err == nil && v.Ring.Owns(v.Self, own.Partition, v.N(own.Name)) && covers(own.Object, stray.Object.Clock)
		if answer = wire.AppendBool(answer, has); has {
			last = own
		}
	}
	if last.Name == "" {
		return answer, nil
	}
	// The sender is about to delete its copies, and with durability=os ours may be in memory only. This merge changes
	// nothing, and syncs all of them.
	synced := make(chan error, 1)
	copies.Merge(last.Partition, last.Name, last.Object, func(err error) { synced <- err })
	if err := <-synced; err != nil {
		return nil, fmt.Errorf("sync the replicas to disk: %w", err)
	}
	return answer, nil
}

// covers reports whether o has seen every write and every mark of a clock. Then o has each of those values, or what
// replaced it.
func covers(o vclock.Object, c vclock.Clock) bool {
	return !o.Missing() && o.Clock.Join(c).Equal(o.Clock)
}

func encodeQuestion(items []cluster.Item) []byte {
	b, before := wire.AppendUint(nil, len(items)), ""
	for _, it := range items {
		shared := 0
		for shared < min(len(before), len(it.Name)) && before[shared] == it.Name[shared] {
			shared++
		}
		clock := vclock.Object{Clock: it.Object.Clock}
		b = wire.AppendBytes(wire.AppendUint(b, shared), it.Name[shared:])
		b, before = clock.Append(wire.AppendUint(b, clock.Size())), it.Name
	}
	return b
}

// decodeQuestion returns items that have a name and a clock.
func decodeQuestion(b []byte) (items []cluster.Item, err error) {
	r, name := wire.Read(b, errMalformed), ""
	for range r.Uint(maxAsked) {
		name = name[:r.Uint(uint64(len(name)))] + r.Text()
		if _, err := ring.ParseName(name); err != nil {
			r.Fail("%v", err)
			break
		}
		items = append(items, cluster.Item{Name: name, Object: cluster.ReadObject(&r, r.Bytes())})
	}
	return items, r.End()
}

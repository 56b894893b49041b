package cleanup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// After a ring change, the owners already have nearly every misplaced record, or a newer version of
// it. A former owner therefore first sends only the vector clocks, and asks which records the owner
// has. Digests would not work, because clients keep writing, and a digest cannot tell a newer
// version from an older one.
//
//	request  = count (shared name-suffix clock)*    shared: length of the prefix in common with the previous name
//	response = has*                                 one byte per record

// maxRecordsPerRequest limits the reads that one request costs an owner. A longer request is
// malformed.
const maxRecordsPerRequest = 256

var errMalformed = errors.New("malformed message about misplaced records")

// hasEndpoint asks an owner which versions it has. The caller deletes its misplaced records on the
// strength of the response, so a stale store must not respond.
var hasEndpoint = rpc.Raw(cluster.KindHasVersions, rpc.ServesObjects)

// NewHasVersions returns a function for [Config.HasVersions] that sends its requests through call.
// [ServeHasVersions] handles them on the owner.
func NewHasVersions(call cluster.Call) func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error) {
	return func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error) {
		response, err := hasEndpoint.Call(ctx, call, owner, encodeHasRequest(items))
		if err != nil {
			return nil, err
		}
		r, has := wire.Read(response, errMalformed), make([]bool, len(items))
		for i := range has {
			has[i] = r.Bool()
		}
		return has, r.End()
	}
}

// Replicas is the store of an owner.
type Replicas interface {
	// Get returns an object, or the zero object if the key is missing.
	Get(partition uint16, name string) (vclock.Object, error)
	// ScanOutlines visits the records of a partition that follow the name after, until visit returns
	// false. An object may lack its values unless needsValues selects it. onSnapshot may be nil.
	ScanOutlines(partition uint16, after string, onSnapshot func(), needsValues func(string, vclock.Object) bool,
		visit func(name string, o vclock.Object, err error) bool) error
	// Merge merges an object into the store. It calls done when the object, and everything that has
	// been read, is on disk.
	Merge(partition uint16, name string, o vclock.Object, done func(error))
}

// ServeHasVersions handles a request of [NewHasVersions]. For each record, the response says
// whether this node owns the key and has that version or a newer one. It blocks until those
// versions are on disk. v is nil if there is no ring yet.
func ServeHasVersions(v *cluster.View, replicas Replicas, request []byte) (response []byte, err error) {
	if v == nil {
		return nil, errors.New("this node has no ring yet")
	}
	items, err := decodeHasRequest(request)
	if err != nil {
		return nil, err
	}
	var last cluster.Item
	readReplicas(v, replicas, items, func(misplaced, local cluster.Item) {
		isOwner := v.Ring.Owns(v.Self, local.Partition, v.N(local.Name))
		has := isOwner && coversClock(local.Object, misplaced.Object.Clock)
		if response = wire.AppendBool(response, has); has {
			last = local
		}
	})
	if last.Name == "" {
		return response, nil
	}
	// The sender is about to delete its records, and with durability=os the local ones may be only
	// in memory. This merge changes nothing, but syncs all of them.
	synced := make(chan error, 1)
	replicas.Merge(last.Partition, last.Name, last.Object, func(err error) { synced <- err })
	if err := <-synced; err != nil {
		return nil, fmt.Errorf("sync the replicas to disk: %w", err)
	}
	return response, nil
}

// maxSkippedRecords is how many consecutive records a scan may pass before a lookup is cheaper.
const maxSkippedRecords = 8

// readReplicas calls visit with each item and the local record of its key, in the order of items. It
// keeps no record, because their values can be large. An unreadable record counts as missing, so the
// misplaced record replaces it.
//
// A former owner usually asks for consecutive keys. A scan reads those at a fraction of the cost of
// lookups, and leaves the clients' records in the cache.
func readReplicas(v *cluster.View, replicas Replicas, items []cluster.Item, visit func(item, local cluster.Item)) {
	unread := slices.Clone(items)
	for i := range unread {
		unread[i].Partition = v.Ring.Partition(unread[i].Name)
	}

	for len(unread) > 0 {
		first := unread[0]
		local := cluster.Item{Partition: first.Partition, Name: first.Name}
		if object, err := replicas.Get(first.Partition, first.Name); err == nil {
			local.Object = object
		}
		visit(first, local)

		unread = scanFollowing(replicas, first, unread[1:], visit)
	}
}

// scanFollowing visits the leading items of unread, for as long as their records closely follow that
// of start. It returns the other items.
func scanFollowing(replicas Replicas, start cluster.Item, unread []cluster.Item, visit func(item, local cluster.Item)) []cluster.Item {
	mayFollow := func(name string) bool {
		return len(unread) > 0 && unread[0].Partition == start.Partition && unread[0].Name > name
	}
	if !mayFollow(start.Name) {
		return unread
	}

	isWanted := func(name string, _ vclock.Object) bool { return name == unread[0].Name }
	skipped := 0

	// If the scan fails, lookups read the remaining items, and meet the same problem.
	_ = replicas.ScanOutlines(start.Partition, start.Name, nil, isWanted, func(name string, o vclock.Object, err error) bool {
		skipped++
		if err == nil && isWanted(name, o) {
			visit(unread[0], cluster.Item{Partition: start.Partition, Name: name, Object: o})
			unread, skipped = unread[1:], 0
		}
		return skipped <= maxSkippedRecords && mayFollow(name)
	})
	return unread
}

// coversClock reports whether o's clock includes every write and every request marker of c. o then
// holds each of those values, or a value that replaced it.
func coversClock(o vclock.Object, c vclock.Clock) bool {
	return !o.Missing() && o.Clock.Join(c).Equal(o.Clock)
}

// encodeHasRequest encodes the names and clocks of the items, without their values.
func encodeHasRequest(items []cluster.Item) []byte {
	b, previous := wire.AppendUint(nil, len(items)), ""
	for _, it := range items {
		shared := 0
		for shared < min(len(previous), len(it.Name)) && previous[shared] == it.Name[shared] {
			shared++
		}
		clock := vclock.Object{Clock: it.Object.Clock}
		b = wire.AppendBytes(wire.AppendUint(b, shared), it.Name[shared:])
		b, previous = clock.Append(wire.AppendUint(b, clock.Size())), it.Name
	}
	return b
}

// decodeHasRequest decodes a request into items that have only a name and a clock.
func decodeHasRequest(b []byte) (items []cluster.Item, err error) {
	r, name := wire.Read(b, errMalformed), ""
	for range r.Uint(maxRecordsPerRequest) {
		name = name[:r.Uint(uint64(len(name)))] + r.Text()
		if _, err := ring.ParseName(name); err != nil {
			r.Fail("%v", err)
			break
		}
		items = append(items, cluster.Item{Name: name, Object: cluster.ReadObject(&r, r.Bytes())})
	}
	return items, r.End()
}

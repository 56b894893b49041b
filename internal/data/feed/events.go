package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Event is the state of a key after a change. It is shared between watchers, and must not be modified.
type Event struct {
	Key string
	// Object is missing if the key's record has been reaped, or if a linearizable key has no value. Any other linearizable
	// key has the form that register.ValueOf reads.
	Object vclock.Object

	size      int // the result of bytes, which is set when the event is published
	encodings encodings
	// resolved holds the encodings for watchers that have their own rule for siblings. Few events need it.
	resolved atomic.Pointer[[props.ResolveRules]encodings]
}

type encodings [EncodingVariants]struct {
	once  sync.Once
	bytes []byte
}

func (all *encodings) get(variant int, encode func() []byte) []byte {
	cached := &all[variant]
	cached.once.Do(func() { cached.bytes = encode() })
	return cached.bytes
}

// EncodingVariants is the number of encodings that an event can cache.
const EncodingVariants = 8

// Encoded returns the result of encode, which it calls only once for each variant, however many watchers get the event.
// The result must not be modified.
func (e *Event) Encoded(variant int, encode func() []byte) []byte {
	return e.encodings.get(variant, encode)
}

// EncodedWithRule is like Encoded, for a watcher whose rule for siblings takes precedence over the bucket's property.
func (e *Event) EncodedWithRule(rule props.Resolve, variant int, encode func() []byte) []byte {
	if len(e.Object.Siblings) < 2 {
		return e.Encoded(variant, encode)
	}

	if e.resolved.Load() == nil {
		e.resolved.CompareAndSwap(nil, new([props.ResolveRules]encodings))
	}
	return e.resolved.Load()[rule].get(variant, encode)
}

// bytes estimates the memory of the event with one encoding.
func (e *Event) bytes() int { return 512 + 2*(len(e.Key)+e.Object.Size()) }

const (
	// readTimeout limits the read of a key, and the request for a member's replicas. Large responses extend it.
	readTimeout = 2 * time.Second
	maxReadTime = readTimeout + rpc.MaxTimeoutGrowth
	// A group reads this many keys at once, depending on whether the previous group had a large object.
	smallReads, largeReads = 64, 4
	largeEventBytes        = 128 << 10
)

// keyReader produces the events of one group.
type keyReader struct {
	s           *Service
	view        *cluster.View
	scope       props.Scope
	bucket      props.Properties
	zone        string // as in cursor
	concurrency int
	maxBytes    int          // no further read is started beyond this size of the events
	bytes       atomic.Int64 // the size of the events so far

	// needsEachZone says that a majority of the owners may lack a local write, and that no log entry tells which member has it.
	needsEachZone bool
}

// readLocalReplicas sets the outcomes of the changes for which a majority of the owners has voted for the version in this
// node's cache. It returns the changes that need a quorum read, and leaves the last ones out if the group has become too
// large. It does not use the disk, because only a quorum read can turn to another owner if the disk hangs.
func (k *keyReader) readLocalReplicas(changes []*change) (remaining []*change) {
	if k.bucket.Consistent {
		return changes
	}
	for _, c := range changes {
		key := ring.Key{Type: k.scope.Type, Bucket: k.scope.Bucket, Key: c.key}
		name := key.Name()
		partition := k.view.Ring.Partition(name)
		object, isCached := k.s.cfg.Store.GetCached(storage.Key{Partition: partition, Name: name})
		version := storage.LoggedVersion(object)
		if !isCached || k.s.cfg.Replicas.MayHaveLostData(partition) || !k.isLoggedByOwners(key, c, version, onlyVotes) {
			remaining = append(remaining, c)
			continue
		}
		c.outcome = outcome{event: &Event{Key: c.key, Object: object}, version: version, isAgreed: true, isLocal: true}
		k.bytes.Add(int64(c.event.bytes()))
		if k.isGroupFull() {
			break
		}
	}
	return remaining
}

func (k *keyReader) isGroupFull() bool { return k.bytes.Load() >= int64(k.maxBytes) }

// parallelReads returns how many keys may be read at once. If the bucket allows values of several megabytes, the sizes in
// the previous group are too weak a forecast, because one wrong guess could exhaust the node's memory.
func (k *keyReader) parallelReads() int {
	if k.bucket.MaxValueBytes <= valuesize.DefaultLimit {
		return k.concurrency
	}

	fitting := k.s.cfg.BufferBytes / (2 * k.bucket.MaxValueBytes) // A hedged read holds the value twice.
	return max(1, min(k.concurrency, fitting))
}

// readKeys reads the keys of the changes in order, and sets their outcomes. It leaves the last ones unread if the group has
// become too large, or if a read has timed out, because the next ones would probably take as long.
func (k *keyReader) readKeys(ctx context.Context, changes []*change) {
	var next atomic.Int64
	stopAt := time.Now().Add(readTimeout / 2)
	work := func() {
		for i := int(next.Add(1)) - 1; i < len(changes); i = int(next.Add(1)) - 1 {
			c := changes[i]
			if c.outcome = k.readKey(ctx, c); c.event != nil {
				k.bytes.Add(int64(c.event.bytes()))
			}
			if k.isGroupFull() || time.Now().After(stopAt) {
				return
			}
		}
	}
	var readers sync.WaitGroup
	for range min(k.parallelReads(), len(changes)) - 1 {
		readers.Go(work)
	}
	work()
	readers.Wait()
}

// readKey reads one key from a majority of its owners, whatever the bucket's quorums are.
func (k *keyReader) readKey(ctx context.Context, c *change) outcome {
	key := ring.Key{Type: k.scope.Type, Bucket: k.scope.Bucket, Key: c.key}

	owners := k.view.Ring.Owners(k.view.Ring.Partition(key.Name()), k.bucket.NVal)
	ctx, cancel := rpc.WithGrowingTimeout(ctx, readTimeout+cas.ReadRoundTrips*k.view.LongestRoundTrip(owners))
	defer cancel()
	for _, owner := range owners {
		k.s.cfg.ExpectResponse(ctx, k.view.UUID(owner))
	}

	if k.bucket.Consistent {
		return k.readLinearizable(ctx, key, c)
	}
	req := quorum.GetRequest{Key: key, Options: quorum.Options{
		N: k.bucket.NVal, R: k.readLevel(), PR: quorum.LevelQuorum, NotFoundOK: true,
		Lossy: k.bucket.Lossy(), DataType: k.bucket.DataType, Timeout: maxReadTime,
	}}
	got, err := k.s.cfg.Get(ctx, req)
	// A zone may have no owner of the key, a member may have no zone, or N may just have started to count per zone.
	if _, ok := errors.AsType[*quorum.ZoneError](err); k.zone == "" && (ok || got.Receipt.Local) {
		req.R = quorum.LevelAll
		got, err = k.s.cfg.Get(ctx, req)
	}
	if err != nil {
		return outcome{err: err}
	}
	version := storage.LoggedVersion(got.Object)
	return outcome{event: &Event{Key: c.key, Object: got.Object}, version: version, isAgreed: got.Unanimous || k.isLoggedByOwners(key, c, version, anyEntry)}
}

// readLevel returns the R of the group's reads.
func (k *keyReader) readLevel() quorum.Level {
	switch {
	case k.zone != "":
		return quorum.LevelLocalQuorum
	case k.needsEachZone, k.view.Ring.Replication().PerZone:
		return quorum.LevelEachQuorum
	}
	return quorum.LevelQuorum
}

// isLoggedByOwners reports whether a majority of the key's owners has logged a version, in entries that satisfy counts.
func (k *keyReader) isLoggedByOwners(key ring.Key, c *change, version uint64, counts func(loggedVersion) bool) bool {
	r := k.view.Ring
	if r.Also() != nil {
		return false
	}
	owners := r.Owners(r.Partition(key.Name()), k.bucket.NVal)
	if k.zone != "" {
		owners = coverage.InZone(r, owners, k.zone)
	}
	return c.countLogged(version, func(l loggedVersion) bool {
		return counts(l) && slices.ContainsFunc(owners, func(m int) bool { return idOf(k.view.UUID(m)) == l.member })
	}) > len(owners)/2
}

// unknownDeletion is the version of a linearizable key that has no value, if no log tells which delete has caused that.
const unknownDeletion = storage.DeletedRegister

func (k *keyReader) readLinearizable(ctx context.Context, key ring.Key, c *change) outcome {
	got, err := k.s.cfg.GetLinearizable(ctx, cas.Request{Key: key, Kind: register.Get, Timeout: maxReadTime})
	if err != nil {
		return outcome{err: withAllCauses(err)}
	}
	if got.Value != nil {
		state := register.State{Ballot: register.Ballot(got.Version), Version: got.Version, Value: got.Value}
		return outcome{event: &Event{Key: c.key, Object: state.Object()}, version: got.Version, isAgreed: true}
	}
	// A read does not return the version of a delete. If a majority has logged a delete, the read has included it.
	for _, l := range c.logged {
		if l.version&storage.DeletedRegister != 0 && k.isLoggedByOwners(key, c, l.version, anyEntry) {
			return outcome{event: &Event{Key: c.key}, version: l.version, isAgreed: true}
		}
	}
	return outcome{event: &Event{Key: c.key}, version: unknownDeletion}
}

// withAllCauses adds the failures of the owners to the error of a linearizable read, whose own text
// says only that there is no majority.
func withAllCauses(err error) error {
	if failure, ok := errors.AsType[*cas.UnavailableError](err); ok {
		for _, cause := range failure.Causes[1:] {
			err = fmt.Errorf("%w; %w", err, cause)
		}
	}
	return err
}

// includes reports whether the read that has returned version got is known to include a logged version.
func (k *keyReader) includes(got, logged uint64) bool {
	if k.bucket.Consistent && (got|logged)&storage.DeletedRegister == 0 && logged != 0 {
		return logged <= got
	}
	return logged == got
}

// question asks a member about its last entry for a key.
type question struct {
	change *change
	logged *loggedVersion
	read   uint64 // the version that the member need not send
}

// readChanges produces the events for changes from the logs, and marks the logged versions that the events include. uuids
// holds the UUIDs of the members that can be asked. It returns the errors of the members that have failed.
func (k *keyReader) readChanges(ctx context.Context, changes []*change, uuids map[memberID]string) (failed map[memberID]error) {
	// A tombstone must not be reaped between the read of a value that it replaces and the read of the tombstone.
	defer k.s.cfg.Grace.Hold().Release()
	k.readKeys(ctx, k.readLocalReplicas(changes))
	if moving := k.movingWithoutVersion(changes); len(moving) > 0 {
		k.mergeUnreadOwners(ctx, moving)
	}
	questions := map[string][]question{} // by UUID
	var members []string
	for _, c := range changes {
		for i := 0; c.event != nil && i < len(c.logged); i++ {
			l := &c.logged[i]
			if l.isIncluded = k.includes(c.version, l.version); l.isIncluded {
				continue
			}
			uuid := uuids[l.member]
			if questions[uuid] == nil {
				members = append(members, uuid)
			}
			questions[uuid] = append(questions[uuid], question{c, l, c.version})
		}
	}
	if len(members) == 0 {
		return nil
	}
	results := rpc.FanOut(ctx, members, 0, func(ctx context.Context, member string) ([]replicaState, error) {
		return k.askMember(ctx, member, questions[member])
	})
	replicas, again := map[*change]vclock.Object{}, []*change(nil)
	failed = map[memberID]error{}
	for _, result := range results {
		if result.Err != nil {
			failed[idOf(result.Node)] = result.Err
		}
		for i, state := range result.Response {
			q := questions[result.Node][i]
			if q.logged.isIncluded = state.status != replicaUndecided; state.status == replicaDiffers {
				replicas[q.change], _ = vclock.MergeOrLater(replicas[q.change], state.object)
			}
			if state.status == replicaReadAgain && !slices.Contains(again, q.change) {
				again = append(again, q.change)
			}
		}
	}
	for _, c := range again {
		// The second read may use other replicas, and must not lose the versions that the first read has included.
		if !k.bucket.Consistent {
			replicas[c], _ = vclock.MergeOrLater(replicas[c], c.event.Object)
		}
		c.outcome = outcome{}
	}
	k.bytes.Store(0)
	k.readKeys(ctx, again)
	for c, replica := range replicas {
		if c.event != nil {
			c.mergeReplica(replica)
		}
	}
	return failed
}

// movingWithoutVersion returns the changes of moving keys that an expiry or the delivery of a hint has caused. Their reads
// could miss a later write that only the unread owners have, and that a watcher has already seen.
func (k *keyReader) movingWithoutVersion(changes []*change) (moving []*change) {
	r := k.view.Ring
	if r.Also() == nil || k.bucket.Consistent {
		return nil
	}

	for _, c := range changes {
		key := ring.Key{Type: k.scope.Type, Bucket: k.scope.Bucket, Key: c.key}
		lacksVersion := c.hasExpiry() || c.countLogged(0, anyEntry) > 0
		if c.event != nil && lacksVersion && isMoving(r, r.Partition(key.Name()), k.bucket.NVal) {
			moving = append(moving, c)
		}
	}
	return moving
}

// mergeReplica adds a member's replica, which may be missing, to the event.
func (c *change) mergeReplica(replica vclock.Object) {
	if merged, changed := vclock.MergeOrLater(c.event.Object, replica); changed {
		c.outcome = outcome{event: &Event{Key: c.key, Object: merged}, version: storage.LoggedVersion(merged)}
	}
}

// askMember returns the state of a member's replicas for the first questions, at least one.
func (k *keyReader) askMember(ctx context.Context, member string, questions []question) ([]replicaState, error) {
	req := replicaRequest{scope: k.scope, maxBytes: min(k.maxBytes, maxReplicaBytes)}
	for _, q := range questions {
		req.keys = append(req.keys, replicaQuestion{key: q.change.key, logged: q.logged.version, read: q.read})
	}
	states, err := replicaEndpoint.Call(ctx, rpc.LimitEachCall(k.s.cfg.Call, 2*readTimeout), member, req)
	if err == nil && (len(states) == 0 || len(states) > len(questions)) {
		err = fmt.Errorf("%w: %d replicas for %d keys", errMalformed, len(states), len(questions))
	}
	if err != nil {
		return nil, err
	}
	return states, nil
}

package scan

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	maxFetchKeys  = 256
	maxFetchBytes = 512 << 10
)

var fetchEndpoint = rpc.Endpoint[fetchRequest, []vclock.Object]{
	Kind: cluster.KindRangeFetch, Data: rpc.ServesPartitions, MaxServeTime: time.Minute, HoldGrace: true,
	Request:  rpc.Binary(ErrMalformed, fetchRequest.append, readFetchRequest),
	Response: rpc.Binary(ErrMalformed, appendObjects, readObjects),
}

// fetchRequest asks a member for its replicas of some keys. The response has the objects of the first keys, at least one.
type fetchRequest struct {
	IndexTarget // only the bucket and its n_val matter
	ringVersion uint64
	maxBytes    int
	keys        []string
}

func (f fetchRequest) append(b []byte) []byte {
	b = f.IndexTarget.Append(b)
	b = wire.AppendUint(b, f.ringVersion)
	b = wire.AppendUint(b, f.maxBytes)
	b = wire.AppendUint(b, len(f.keys))
	for _, key := range f.keys {
		b = wire.AppendBytes(b, key)
	}
	return b
}

func readFetchRequest(r *wire.Reader) fetchRequest {
	f := fetchRequest{ReadIndexTarget(r), r.Uint(math.MaxUint64), int(r.Uint(maxFetchBytes)), make([]string, r.Uint(maxFetchKeys))}
	for i := range f.keys {
		f.keys[i] = r.Text()
	}
	return f
}

// Append appends the binary form of t.
func (t IndexTarget) Append(b []byte) []byte {
	for _, name := range [][]byte{t.Type, t.Bucket, t.Field} {
		b = wire.AppendBytes(b, name)
	}
	b = binary.BigEndian.AppendUint64(b, t.ID)
	return wire.AppendUint(b, t.NVal)
}

// ReadIndexTarget reads what [IndexTarget.Append] has written.
func ReadIndexTarget(r *wire.Reader) IndexTarget {
	return IndexTarget{r.Bytes(), r.Bytes(), r.Bytes(), r.Uint64(), int(r.Uint(maxN))}
}

func appendObjects(objects []vclock.Object, b []byte) []byte {
	b = wire.AppendUint(b, len(objects))
	for _, o := range objects {
		b = cluster.AppendOptionalObject(b, o)
	}
	return b
}

func readObjects(r *wire.Reader) []vclock.Object {
	objects := make([]vclock.Object, r.Uint(maxFetchKeys))
	for i := range objects {
		objects[i] = cluster.ReadOptionalObject(r)
	}
	return objects
}

// fetchObjects returns the merged objects of the first keys, and always of the very first one. They
// come from all owners that the run can read, because a quorum read could miss a write that the
// plan has made sure to see.
func (r *run) fetchObjects(keys []string) (map[string]vclock.Object, error) {
	partitions := make([]uint16, len(keys))
	for i, key := range keys {
		partitions[i] = r.view.Ring.Partition(r.bucketName + key)
	}

	for len(keys) > 0 { // Each repetition excludes an owner.
		if _, err := r.checkGaps(partitions); err != nil {
			return nil, err
		}

		merged, hasFailed := r.fetchFromOwners(keys, partitions)
		switch {
		case r.ctx.Err() != nil:
			return nil, contextError(r.ctx)
		case slices.ContainsFunc(partitions, r.hasReapedSinceStart):
			return nil, errReaped
		case !hasFailed:
			return merged, nil
		}
	}
	return nil, nil
}

// fetchFromOwners makes one attempt of fetchObjects, and records the failures of owners.
func (r *run) fetchFromOwners(keys []string, partitions []uint16) (merged map[string]vclock.Object, hasFailed bool) {
	merged = make(map[string]vclock.Object, len(keys))
	wanted := map[string][]string{} // by UUID
	for i, key := range keys {
		merged[key] = vclock.Object{}
		for _, owner := range r.readSets[partitions[i]][0].Readable {
			uuid := r.view.UUID(owner)
			wanted[uuid] = append(wanted[uuid], key)
		}
	}

	maxBytes := min(maxFetchBytes, r.pageLimit(max(1, len(wanted))))
	call := rpc.LimitEachCall(r.coordinator.cfg.Call, r.coordinator.cfg.PageTimeout)
	results := fetchEndpoint.BroadcastFunc(r.ctx, call, slices.Sorted(maps.Keys(wanted)), 0, func(uuid string) fetchRequest {
		return fetchRequest{r.indexTarget(), r.view.Ring.Version(), maxBytes, wanted[uuid]}
	})

	var unfinished []string // A member stops early if the objects are large.
	for _, result := range results {
		asked, objects, err := wanted[result.Node], result.Response, result.Err
		if err == nil && (len(objects) == 0 || len(objects) > len(asked)) {
			err = fmt.Errorf("%w: %d objects for %d keys", ErrMalformed, len(objects), len(asked))
		}

		if err != nil {
			owner, _ := r.view.Ring.Index(result.Node)
			reason := fmt.Sprintf("member %s: %v", r.view.Ring.Members()[owner].Name, err)
			r.recordFailure(event{failed: r.partitionsOn(owner, partitions), owner: owner, reason: reason})
			hasFailed = true
			continue
		}

		for i, o := range objects {
			merged[asked[i]], _ = vclock.MergeOrLater(merged[asked[i]], o)
		}
		unfinished = append(unfinished, asked[len(objects):]...)
	}

	for _, key := range unfinished {
		delete(merged, key)
	}
	return merged, hasFailed
}

// partitionsOn returns the distinct partitions among the given ones that the run can read from the owner.
func (r *run) partitionsOn(owner int, partitions []uint16) []uint16 {
	return slices.DeleteFunc(setOf(partitions).List(), func(p uint16) bool { return !slices.Contains(r.readSets[p][0].Readable, owner) })
}

// serveFetch returns the objects of the first keys of a request. It stops after the object that
// reaches the limit on size or time, so that even a large object is returned.
func (s *Server) serveFetch(ctx context.Context, _ string, req fetchRequest) (objects []vclock.Object, err error) {
	v := s.cfg.View()
	if v == nil {
		return nil, ErrNoRing
	}

	names := make([]string, len(req.keys))
	partitions := make([]uint16, len(req.keys))
	for i, key := range req.keys {
		names[i] = ring.Key{Type: string(req.Type), Bucket: string(req.Bucket), Key: key}.Name()
		partitions[i] = v.Ring.Partition(names[i])
	}

	err = s.ReadPartitions(ctx, req.ringVersion, req.NVal, partitions, func(onDiskWait func()) error {
		objects, err = s.cfg.Store.Get(partitions, names, req.maxBytes, onDiskWait)
		return err
	})
	return objects, err
}

package backup

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/vclock"
)

var (
	errMalformed  = errors.New("malformed backup message")
	errRecovering = errors.New("the node is recovering, and may lack acknowledged writes until anti-entropy has finished")
)

// fetchEndpoint holds the grace period. Otherwise the partition's recovery could finish after the
// handler has read a stale record, and the handler's final check would find the partition healthy.
var fetchEndpoint = rpc.RawEndpoint{
	Kind: cluster.KindRestoreFetch, Data: rpc.ServesPartitions, HoldGrace: true, Request: rpc.Bytes(), Response: rpc.Bytes(),
}

// Register registers the endpoint through which a restore compares its objects with this node's.
func (s *Service) Register(server *rpc.Server) {
	fetchEndpoint.Handle(server, func(_ context.Context, _ string, payload []byte) ([]byte, error) { return s.Serve(payload) })
}

// peerRequest asks a member for its replicas of some objects of a partition.
type peerRequest struct {
	ringVersion, placement uint64 // the sender's ring version and View.Placement
	partition              uint16
	versions               []objectVersion
}

// objectVersion identifies the version of an object that the sender already has.
type objectVersion struct {
	name   string
	digest uint64
}

func (q *peerRequest) encode() []byte {
	b := binary.BigEndian.AppendUint64(wire.AppendUint(nil, q.ringVersion), q.placement)
	b = append(wire.AppendUint(b, q.partition), 0, 0) // Two fields are unused.
	b = wire.AppendUint(b, len(q.versions))
	for _, v := range q.versions {
		b = binary.BigEndian.AppendUint64(wire.AppendBytes(b, v.name), v.digest)
	}
	return b
}

func decodePeerRequest(b []byte) (peerRequest, error) {
	r := wire.Read(b, errMalformed)
	q := peerRequest{
		ringVersion: r.Uint(math.MaxUint64), placement: r.Uint64(),
		partition: uint16(r.Uint(math.MaxUint16)),
	}
	r.Uint(0)
	r.Uint(0)
	for range r.Uint(archive.MaxEntries) {
		q.versions = append(q.versions, objectVersion{r.Text(), r.Uint64()})
	}
	return q, r.End()
}

// Serve handles a fetch request from a member. It blocks on disk reads.
func (s *Service) Serve(payload []byte) (response []byte, err error) {
	q, err := decodePeerRequest(payload)
	if err != nil {
		return nil, err
	}
	v := s.cfg.View()
	if err := s.checkServable(v, &q); err != nil {
		return nil, err
	}
	response, err = s.serveFetch(v, &q)
	// Check again. The partition may have started recovering during the read, or may have moved to
	// other owners and been deleted.
	return response, cmp.Or(err, s.checkServable(s.cfg.View(), &q))
}

// checkServable returns an error if this node must not serve the request from its replica. That is
// the case if its ring or n_vals differ from the sender's, or if the partition is recovering.
func (s *Service) checkServable(v *cluster.View, q *peerRequest) error {
	switch {
	case v == nil:
		return errNoRing
	case v.At(q.ringVersion) == nil:
		return errors.New("the node has a different ring version")
	case int(q.partition) >= v.Ring.Partitions():
		return errMalformed
	case v.Placement != q.placement:
		return errors.New("the node has different n_val settings in its bucket properties")
	case s.cfg.IsUnavailable(q.partition):
		return errRecovering
	}
	return nil
}

// maxFetchBytes is the size at which a fetch response ends. The sender requests the remaining
// objects again.
const maxFetchBytes = 2 << 20

// serveFetch responds with the local replicas of the requested objects, in order, until the
// response reaches maxFetchBytes. It sends an empty field for an object of which the sender has the
// same version.
//
// A corrupt record counts as missing if it was the only replica. No repair can recover it, so the
// restore replaces it.
func (s *Service) serveFetch(view *cluster.View, q *peerRequest) (b []byte, err error) {
	get := s.cfg.Store.Get
	if s.isRangeEmpty(q) {
		get = func(uint16, string) (vclock.Object, error) { return vclock.Object{}, nil }
	}

	for _, v := range q.versions {
		o, err := get(q.partition, v.name)
		if err != nil && !(errors.Is(err, s.cfg.ErrCorrupt) && len(view.At(q.ringVersion).ReadOwners(q.partition, view.N(v.name))) == 1) {
			return nil, err
		}
		if !o.Missing() && o.Digest() == v.digest {
			b = wire.AppendBytes(b, "")
		} else if b = o.Append(wire.AppendUint(b, o.Size())); len(b) >= maxFetchBytes {
			break
		}
	}
	return b, nil
}

// isRangeEmpty reports whether the store has no record from the smallest to the largest requested
// name. That takes one seek instead of a lookup for each name.
func (s *Service) isRangeEmpty(q *peerRequest) bool {
	if len(q.versions) < 2 {
		return false
	}

	byName := func(a, b objectVersion) int { return strings.Compare(a.name, b.name) }
	first := slices.MinFunc(q.versions, byName).name
	last := slices.MaxFunc(q.versions, byName).name

	// After any error, the lookups decide what the error means.
	if o, err := s.cfg.Store.Get(q.partition, first); err != nil || !o.Missing() {
		return false
	}

	isEmpty := true
	err := s.cfg.Store.Scan(q.partition, first, nil, func(name string, _ vclock.Object, err error) bool {
		isEmpty = err == nil && name > last
		return false
	})
	return err == nil && isEmpty
}

// decodeFetchResponse returns a member's replicas of the first requested entries. Unless it fails,
// it returns at least one. An empty field in the response stands for the requested object itself.
func decodeFetchResponse(b []byte, requested []archive.Entry) (replicas []vclock.Object, err error) {
	r := wire.Read(b, errMalformed)
	for _, e := range requested {
		if field := r.Bytes(); len(field) > 0 {
			e.Object = cluster.ReadObject(&r, field)
		}
		if replicas = append(replicas, e.Object); r.Len() == 0 {
			break
		}
	}
	return replicas, r.End()
}

package propsync

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// emptyEndpoint asks a member whether it stores no object with a given name prefix (see
// namePrefix).
//
// The handler needs no check for stale or recovering partitions, because it returns no objects and
// [Service.BucketEmpty] requires the agreement of all members that have data. A stale record can only
// make the bucket look used, which is the cautious result. A record that a recovering member could
// still get back is stored on another member, and that member reports it.
var emptyEndpoint = rpc.Endpoint[string, bool]{
	Kind: cluster.KindBucketEmpty, Data: rpc.ServesPartitions,
	Request: rpc.String(), Response: rpc.Codec[bool]{Encode: encodeBool, Decode: decodeBool},
}

func encodeBool(b bool) ([]byte, error) { return wire.AppendBool(nil, b), nil }

func decodeBool(payload []byte) (bool, error) {
	if len(payload) != 1 || payload[0] > 1 {
		return false, fmt.Errorf("malformed response of %d bytes", len(payload))
	}
	return payload[0] == 1, nil
}

// serveEmpty reports whether this node stores no object with a name prefix.
func (s *Service) serveEmpty(_ context.Context, _, prefix string) (bool, error) {
	if !isNamePrefix(prefix) {
		return false, errors.New("malformed bucket")
	}
	found, err := s.Objects.HasPrefix(prefix)
	return !found, err
}

// BucketEmpty reports whether a bucket, or a whole type if bucket is "", is empty on all members. It
// fails if a member does not respond, because that member may store objects of the bucket.
func (s *Service) BucketEmpty(ctx context.Context, typ, bucket string) (bool, error) {
	v := s.View()
	if v == nil {
		return false, rpc.ErrNoRing
	}
	var uuids, names []string
	for i, m := range v.Ring.Members() {
		// The data of a force-removed member is never read again. A joining member receives no data
		// before its change has started, and may not be running yet.
		hasNoData := m.Dead || m.Status == ring.StatusJoining && v.Ring.Stage() == ring.StageNone
		if i == v.Self || !hasNoData {
			uuids, names = append(uuids, m.UUID), append(names, m.Name)
		}
	}
	for i, r := range emptyEndpoint.Broadcast(ctx, s.Call, uuids, rpc.DefaultTimeout, namePrefix(typ, bucket)) {
		if r.Err != nil {
			return false, fmt.Errorf("could not check on member %s whether the bucket is empty: %w", names[i], r.Err)
		}
		if !r.Response {
			return false, nil
		}
	}
	return true, nil
}

// IsEmptyLocally is like BucketEmpty, but checks only this node's store.
func (s *Service) IsEmptyLocally(typ, bucket string) (bool, error) {
	found, err := s.Objects.HasPrefix(namePrefix(typ, bucket))
	return !found, err
}

// namePrefix returns the common prefix of the names of all objects in a bucket, or in a whole type if
// bucket is "". For example, it is "\x07default\x05carts" for the bucket carts, and "\x07default" for
// the default type.
func namePrefix(typ, bucket string) string {
	return props.Scope{Type: typ, Bucket: bucket}.NamePrefix()
}

// isNamePrefix reports whether namePrefix could have returned prefix.
func isNamePrefix(prefix string) bool {
	if key, err := ring.ParseName(prefix); err == nil {
		return key.Bucket != "" && key.Key == ""
	}
	key, err := ring.ParseName(prefix + "\x00") // Add a bucket name of length 0.
	return err == nil && key.Bucket == "" && key.Key == ""
}

package node

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// buckets finds out whether a bucket is empty on all nodes. Some properties, such as n_val, change only then.
type buckets struct {
	store interface {
		HasPrefix(prefix string) (bool, error)
	}
	view func() *cluster.View // nil before the ring is known
	ask  cluster.Call         // answered by serve
}

// The answers to cluster.KindBucketEmpty.
const (
	bucketIsUsed  = "\x00"
	bucketIsEmpty = "\x01"
)

// BucketEmpty asks every member. It fails if one does not answer, since that one may hold objects of the bucket.
func (b *buckets) BucketEmpty(ctx context.Context, typ, bucket string) (bool, error) {
	v := b.view()
	if v == nil {
		return false, rpc.ErrNoRing
	}
	prefix := namePrefix(typ, bucket)
	ctx, cancel := context.WithTimeout(ctx, rpc.DefaultTimeout)
	defer cancel()
	members := v.Ring.Members()
	empty, errs := make([]bool, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			switch {
			case i == v.Self:
				empty[i], errs[i] = b.emptyHere(prefix)
			case m.Dead, // nobody will ask for what it has
				m.Status == ring.StatusJoining && v.Ring.Stage() == ring.StageNone: // it gets nothing yet, and may be starting
				empty[i] = true
			default:
				empty[i], errs[i] = b.emptyAt(ctx, m.UUID, prefix)
			}
		})
	}
	asking.Wait()
	for i, m := range members {
		if errs[i] != nil {
			return false, fmt.Errorf("could not check on member %s whether the bucket is empty: %w", m.Name, errs[i])
		}
		if !empty[i] {
			return false, nil
		}
	}
	return true, nil
}

func (b *buckets) emptyAt(ctx context.Context, member, prefix string) (bool, error) {
	payload, err := b.ask(ctx, member, cluster.KindBucketEmpty, []byte(prefix))
	switch {
	case err != nil:
		return false, err
	case string(payload) == bucketIsEmpty:
		return true, nil
	case string(payload) == bucketIsUsed:
		return false, nil
	}
	return false, fmt.Errorf("malformed response of %d bytes", len(payload))
}

func (b *buckets) emptyHere(prefix string) (bool, error) {
	found, err := b.store.HasPrefix(prefix)
	return !found, err
}

// serve answers cluster.KindBucketEmpty.
func (b *buckets) serve(prefix string) ([]byte, error) {
	if !isNamePrefix(prefix) {
		return nil, errors.New("malformed bucket")
	}
	empty, err := b.emptyHere(prefix)
	if !empty {
		return []byte(bucketIsUsed), err
	}
	return []byte(bucketIsEmpty), err
}

// namePrefix returns the beginning that the names of all objects of a bucket share. Without a bucket it is that of the
// whole type.
//
// The names of the objects in bucket carts begin with "\x07default\x05carts", and those of the
// whole type with "\x07default".
func namePrefix(typ, bucket string) string {
	prefix := ring.Key{Type: typ, Bucket: bucket}.Name()
	if bucket == "" {
		return prefix[:len(prefix)-1] // without the length of the bucket
	}
	return prefix
}

// isNamePrefix reports whether prefix is one that namePrefix returns.
func isNamePrefix(prefix string) bool {
	if key, err := ring.ParseName(prefix); err == nil {
		return key.Bucket != "" && key.Key == ""
	}
	key, err := ring.ParseName(prefix + "\x00") // a bucket of length 0
	return err == nil && key.Bucket == "" && key.Key == ""
}

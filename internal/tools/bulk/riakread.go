package bulk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"
	"unicode/utf8"

	"cartwheel/client"
	"cartwheel/internal/tools/job"
)

const (
	// outageProbes is the number of keys that findOutage reads. With three replicas on 50 nodes, the
	// keys miss a given node with a probability of 0.04%.
	outageProbes = 128
	probeTimeout = 10 * time.Second
)

// errChanged means that two reads of one key contradict each other. A retry may succeed.
var errChanged = errors.New("the key changed in Riak while it was read")

// riakObject is the state of a key in Riak.
type riakObject struct {
	values    []client.Value // without tombstones
	tombstone bool           // whether Riak has returned a tombstone
}

// getObject reads a key, even if only one replica has it.
func (r *Riak) getObject(ctx context.Context, key client.Key) (riakObject, error) {
	return checkedRead(func(vtag string) (*client.Object, error) {
		return readAnyReplica(func(q client.Quorum) (*client.Object, error) {
			return r.objects.Get(ctx, key, client.GetOptions{Quorum: q, Resolve: client.ResolveSiblings, VTag: vtag})
		})
	})
}

// allPrimaries returns the quorums of a read that fails unless all primary replicas respond. With
// notfound_ok=false, Riak would return 404 without checking PR.
func allPrimaries() client.Quorum {
	return client.Quorum{R: "all", PR: "all", NotFoundOK: "true", BasicQuorum: "false"}
}

// getFromAllPrimaries reads a key from all of its primary replicas. Outdated replicas or empty
// fallback vnodes can make up any other quorum.
func (r *Riak) getFromAllPrimaries(ctx context.Context, key client.Key) (riakObject, error) {
	return checkedRead(func(vtag string) (*client.Object, error) {
		return r.objects.Get(ctx, key, client.GetOptions{Quorum: allPrimaries(), Resolve: client.ResolveSiblings, VTag: vtag})
	})
}

// checkedRead reads an object with get, and reads each sibling whose framing may be wrong again by its vtag.
func checkedRead(get func(vtag string) (*client.Object, error)) (found riakObject, err error) {
	o, err := get("")
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		return riakObject{tombstone: isTombstone(missing)}, nil
	}
	if err != nil {
		return found, newRiakError(err)
	}

	for _, v := range o.Values {
		switch {
		case v.Deleted && (!o.Siblings || len(v.Body) > 0):
			return riakObject{}, uncopyablef("the value has a metadata entry named X-Riak-Deleted")
		case v.Deleted:
			found.tombstone = true
			continue
		case o.Siblings && mayStartWithHeaders(v):
			if err := confirmSibling(v, get); err != nil {
				return riakObject{}, newRiakError(err)
			}
		}
		found.values = append(found.values, v)
	}
	return found, nil
}

func confirmSibling(v client.Value, get func(vtag string) (*client.Object, error)) error {
	alone, err := get(v.VTag)
	switch {
	case errors.Is(err, client.ErrNotFound), isUnknownType(err):
		return errChanged
	case err != nil:
		return err
	case alone.Siblings || !bytes.Equal(alone.Values[0].Body, v.Body):
		return errChanged
	}
	return nil
}

// readAnyReplica calls read with the quorums that find a key even if only one replica has it.
func readAnyReplica[T any](read func(client.Quorum) (*T, error)) (*T, error) {
	quorum := client.Quorum{R: "quorum", NotFoundOK: "false", BasicQuorum: "false"}
	result, err := read(quorum)
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok && !isTombstone(missing) {
		// Riak returns 404 as soon as too many replicas lack the key, without waiting for the
		// replica that listed it. With R=1 it waits for all of them. A 404 for a deleted key is not
		// retried, because a stale replica must not undo the delete.
		quorum.R = "1"
		quorum.PR = "0"
		return read(quorum)
	}
	return result, err
}

func isTombstone(missing *client.NotFoundError) bool { return missing.Deleted || missing.Context != "" }

// servesReads reports whether Riak can read a random key of a bucket. This tells an outage from an unreadable key or bucket.
func (r *Riak) servesReads(ctx context.Context, bucket client.Bucket) bool {
	_, err := r.getObject(ctx, bucket.Key("cartwheel-import-"+client.NewRequestID()))
	return err == nil
}

// findOutage returns an error if a Riak node seems to be down. It reads unused keys from all of
// their primaries. The keys are always the same, so that a lasting outage is found each time.
func (r *Riak) findOutage(ctx context.Context, bucket client.Bucket) error {
	for i := range outageProbes {
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		_, err := r.objects.Get(probe, bucket.Key(fmt.Sprint("cartwheel-import-probe-", i)), client.GetOptions{Quorum: allPrimaries()})
		cancel()

		switch {
		case err == nil, errors.Is(err, client.ErrNotFound):
		case isInternalError(err), errors.Is(err, client.ErrRateLimited):
			return nil
		case job.IsTransient(err), errors.Is(err, context.DeadlineExceeded):
			return newRiakError(err)
		default: // For example, access may be limited to certain buckets.
			return nil
		}
	}
	return nil
}

// checkNameArrives returns an error if a proxy changes the key's name in a URL, so that Riak looks up another key. It asks for
// the properties of a bucket with that name, because they repeat the name as Riak has received it.
func (r *Riak) checkNameArrives(ctx context.Context, key client.Key) error {
	if url.QueryEscape(key.Key) == key.Key || !utf8.ValidString(key.Key) {
		return nil
	}

	props, err := r.objects.Properties(ctx, client.Bucket{Type: key.Type, Name: key.Key})
	if job.IsTransient(err) { // Other errors say nothing about the name. For example, access may be limited to certain buckets.
		return riakError{err}
	}
	if name, ok := props["name"].(string); ok && name != key.Key {
		return fmt.Errorf("the key's name reaches Riak as %.80q; make the proxy forward paths unchanged, or connect directly to Riak", name)
	}
	return nil
}

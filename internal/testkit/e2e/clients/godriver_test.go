package clients

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"time"

	"cartwheel/client"
)

// goDriver executes requests with the Go client.
type goDriver struct {
	t         *testing.T
	ctx       context.Context
	client    *client.Client
	nextEvent func() (client.Event, error, bool)
	lease     *client.Lease
}

func (g *goDriver) send(req request) reply {
	r, err := g.execute(req)
	if err == nil {
		return r
	}
	r = reply{Error: errorKind(req, err), Message: err.Error()}
	if unknown, ok := errors.AsType[*client.IndeterminateError](err); ok {
		r.RequestID = unknown.RequestID + unknown.IdempotencyKey // Only one of them is set.
	}
	return r
}

func (g *goDriver) execute(req request) (r reply, err error) {
	bucket := client.Bucket{Type: req.Type, Name: req.Bucket}
	key := bucket.Key(req.Key)
	switch req.Op {
	case "put":
		opts := client.PutOptions{Conditions: client.Conditions{IfAbsent: req.IfAbsent}, RequestID: req.RequestID}
		_, err = g.client.Put(g.ctx, key, textValue(req.Value), opts)
	case "replace":
		_, err = g.client.Put(g.ctx, key, textValue(req.Value), client.PutOptions{Replace: true})
	case "update":
		appendValue := func(old client.Value, _ bool) (client.Value, error) {
			return textValue(string(old.Body) + req.Value), nil
		}
		_, err = g.client.Update(g.ctx, key, appendValue, client.UpdateOptions{Quorum: client.Quorum{R: req.R, W: req.W, Consistency: req.Consistency}})
	case "delete":
		_, err = g.client.Delete(g.ctx, key, client.DeleteOptions{})
	case "batch_get":
		err = g.runBatch(bucket, req.Keys, client.BatchOp{Kind: client.BatchGet})
	case "get":
		r.Values, err = readValues(g.ctx, g.client, key, client.Quorum{Consistency: req.Consistency})
	case "increment":
		_, err = g.client.Increment(g.ctx, key, 1, client.ApplyOptions{RequestID: req.RequestID})
	case "batch_increment":
		err = g.runBatch(bucket, req.Keys, client.BatchOp{Kind: client.BatchUpdate, Update: client.RawOp("1")})
	case "keys":
		for name, err := range g.client.Keys(g.ctx, bucket, client.ListOptions{}) {
			if err != nil {
				return r, err
			}
			r.Keys = append(r.Keys, name)
		}
	case "query":
		for hit, err := range g.client.Query(g.ctx, bucket, client.IndexQuery{Index: "tag_bin", From: req.Value}) {
			if err != nil {
				return r, err
			}
			r.Keys = append(r.Keys, hit.Key.Key)
		}
	case "watch":
		next, stop := iter.Pull2(g.client.Watch(g.ctx, bucket, client.WatchOptions{Since: req.Since, Values: true}))
		g.nextEvent = next
		g.t.Cleanup(stop)
	case "next":
		event, err, _ := g.nextEvent() // A feed ends only with an error.
		return reply{Key: event.Key.Key, Cursor: event.Cursor, CaughtUp: event.CaughtUp}, err
	case "lock":
		lease, err := g.client.TryLock(g.ctx, key, time.Duration(req.TTLMillis)*time.Millisecond)
		if err != nil {
			return r, err
		}
		g.t.Cleanup(func() { _ = lease.Unlock(g.ctx) }) // This only stops the renewals, because the context is done.
		g.lease = lease
		r.Token = lease.Token()
	case "held":
		r.Held = g.lease.Err() == nil
	case "unlock":
		err = g.lease.Unlock(g.ctx)
	default:
		err = fmt.Errorf("unknown operation %q", req.Op)
	}
	return r, err
}

func (g *goDriver) runBatch(bucket client.Bucket, keys []string, op client.BatchOp) error {
	var ops []client.BatchOp
	for _, key := range keys {
		op.Key = key
		ops = append(ops, op)
	}
	results, err := g.client.BatchDo(g.ctx, bucket, ops, client.BatchOptions{})
	for _, result := range results {
		if !errors.Is(result.Err, client.ErrNotFound) {
			err = errors.Join(err, result.Err)
		}
	}
	return err
}

// errorKind returns the name that all drivers use for an error. A write is "unavailable" only if no attempt was applied.
func errorKind(req request, err error) string {
	isWrite := req.Op == "put" || req.Op == "increment" || req.Op == "batch_increment"
	quorumErr, missedQuorum := errors.AsType[*client.QuorumError](err)
	switch {
	case errors.Is(err, client.ErrLeaseLost):
		return "lease_lost"
	case errors.Is(err, client.ErrLocked):
		return "locked"
	case errors.Is(err, client.ErrGone):
		return "gone"
	case errors.As(err, new(*client.IndeterminateError)),
		isWrite && missedQuorum && !quorumErr.NotApplied && !errors.Is(err, client.ErrNotReady):
		return "unknown"
	case errors.Is(err, client.ErrPrecondition):
		return "condition"
	case missedQuorum, errors.Is(err, client.ErrUnreachable), errors.As(err, new(*client.ListError)), errors.As(err, new(*client.QueryError)):
		return "unavailable"
	}
	return "other"
}

func textValue(text string) client.Value {
	return client.Value{ContentType: "text/plain", Body: []byte(text)}
}

// readValues returns all siblings of a key, and none if the key is missing.
func readValues(ctx context.Context, c *client.Client, key client.Key, quorum client.Quorum) (values []string, err error) {
	object, err := c.Get(ctx, key, client.GetOptions{Quorum: quorum, Resolve: client.ResolveSiblings})
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, value := range object.Values {
		values = append(values, string(value.Body))
	}
	return values, nil
}

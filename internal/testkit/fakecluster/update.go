package fakecluster

import (
	"context"
	"errors"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// applyUpdate is Put for an operation on a data type. The caller holds c.mu.
func (c *Cluster) applyUpdate(r quorum.PutRequest) (quorum.PutResult, error) {
	u, record := *r.Update, c.Records[r.Key.Name()]
	u.RequestID, u.Retry, u.Expiry = r.RequestID, r.Attempt != 1, r.Expiry
	u.Survey = crdt.Survey{Began: crdt.Never, Reach: crdt.AllOperations} // There is no other replica.
	record, _, err := crdt.Apply(record, &u, crdt.Replica{Actors: c.Actors, Time: c.clock.Now(record.Object.LatestTime()), Now: time.Now(), MaxBytes: 1 << 20})
	for cause, reason := range map[error]quorum.Reason{
		crdt.ErrInvalid: quorum.InvalidOperation, crdt.ErrWrongType: quorum.WrongType, crdt.ErrNotPresent: quorum.NotPresent,
		crdt.ErrTooLarge: quorum.TooLarge, crdt.ErrReused: quorum.RequestIDReused, crdt.ErrOldContext: quorum.OldContext,
	} {
		if errors.Is(err, cause) {
			return quorum.PutResult{}, &quorum.RefusedError{Reason: reason, Text: err.Error()}
		}
	}
	c.Records[r.Key.Name()] = record
	return quorum.PutResult{Object: record.Object, Receipt: c.Receipt(r.Options, 2)}, err
}

// deleteTyped is Delete for the current object of a key in a bucket with a data type.
func (c *Cluster) deleteTyped(ctx context.Context, r quorum.DeleteRequest, current vclock.Object) (quorum.DeleteResult, error) {
	value, err := crdt.Read(r.DataType, current, time.Now())
	missing := !r.HasContext && err == nil && !value.Exists() && !crdt.HasRequest(current, r.RequestID)
	done, err := c.Put(ctx, quorum.PutRequest{Key: r.Key, RequestID: r.RequestID, Options: r.Options,
		Update: &crdt.Update{Operation: crdt.Delete(r.DataType), Context: r.Context, HasContext: r.HasContext}})
	return quorum.DeleteResult{NotFound: missing, Object: current, Receipt: done.Receipt}, err
}

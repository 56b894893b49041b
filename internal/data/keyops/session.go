package keyops

import (
	"context"
	"slices"
	"time"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// maxDotsOnWrite limits the token of a write, which can only grow if the coordinator has not seen the
// session's earlier writes. The room up to vclock.MaxSessionDots keeps the next token valid for a read.
const maxDotsOnWrite = vclock.MaxSessionDots / 2

// Session holds the writes to one key that a client has seen. Reads must find these writes, and every result adds to them.
type Session struct {
	given vclock.Clock // the dots that the request came with
	next  vclock.Clock // the dots for the response
	noted bool         // the receipt has the session's status
}

// OpenSession sets op.Session from the client's tokens. If earlier is not nil, the session also continues that of a finished
// operation on the same key. The session of a consistent type has no dots, because every read there is current.
func (op *Op) OpenSession(tokens string, earlier *Session) error {
	dots, err := vclock.DecodeSession(tokens, op.KeyHash)
	switch {
	case err != nil:
		return reject(InvalidOption, "X-Cartwheel-Session: "+err.Error()+"\n")
	case op.Kind != OrdinaryType:
		dots = nil
	case op.Action.IsWrite() && len(dots) > maxDotsOnWrite:
		return reject(InvalidOption, "X-Cartwheel-Session: the session token is too large for a write; "+
			"read the key with this token, and write with the token from that response\n")
	case earlier != nil:
		dots = dots.Join(earlier.next)
	}
	op.Session = &Session{given: dots, next: dots}
	return nil
}

// SessionToken returns the token for the client's next request. The operation must have a session.
func (op *Op) SessionToken() string { return vclock.EncodeSession(op.Session.next, op.KeyHash) }

// readInSession reads an object that is at least as recent as the session, if there is one.
func (op *Op) readInSession(ctx context.Context, r quorum.GetRequest) (got quorum.GetResult, err error) {
	if op.Session != nil {
		r.Session = op.Session.next
	}
	if op.Agreed != nil && len(r.Session) == 0 && r.Timeout > 0 {
		got = *op.Agreed
	} else {
		got, err = op.Config.Coordinator.Get(ctx, r)
	}
	if err == nil && op.Session != nil {
		op.recordSessionStatus(got.Session)
		op.advanceSession(got.Object)
	}
	return got, err
}

// addSessionToWrite makes a put or update follow the writes that the session has seen.
func (op *Op) addSessionToWrite(ctx context.Context, put *quorum.PutRequest) error {
	w := op.describeWrite()
	w.IsRemoval = put.Update != nil && put.Update.RequiresRead()

	switch {
	case put.Update == nil && put.Lossy:
		// Otherwise the wall clocks of two coordinators would decide between the session's own writes.
		put.Context = put.Context.Join(op.Session.given)
	case w.NeedsSessionRead():
		// This read also drops lapsed dots. The owner that applies the update then reads the other dots.
		read := op.planRead(quorum.ForSession)
		read.Room = op.Config.ResultQuota
		got, err := read.Run(ctx, op.readInSession, &put.Timeout)
		put.Update.Context, op.Result.Receipt = op.Session.next, got.Receipt
		return err
	}
	return nil
}

// addSessionToResult reads the session's writes that Result.Object lacks after a write, if there are any, and merges them into it.
func (op *Op) addSessionToResult(ctx context.Context, deadline time.Time) error {
	r := quorum.GetRequest{Key: op.Key, Room: op.Config.ResultQuota, Options: op.Options}
	r.Session = slices.DeleteFunc(slices.Clone(op.Session.next), op.Result.Object.Clock.Covers)
	if len(r.Session) == 0 {
		return nil
	}
	// The client has asked for no read quorum, so any replica with the writes will do.
	r.R, r.PR, r.NodeConfirms = 1, 0, 0
	if r.WritesLocally() {
		r.R = quorum.LevelLocalQuorum // R=1 could choose a replica in another zone.
	}
	r.NotFoundOK, r.RepairBefore = true, false
	r.Timeout = time.Until(deadline)
	got, err := op.Config.Coordinator.Get(ctx, r)
	if err != nil {
		op.noteSession("unsatisfied")
		return err
	}
	if got.Session == quorum.SessionMet {
		got.Session = quorum.SessionWidened // The replica that applied the write was not enough.
	}
	op.recordSessionStatus(got.Session)
	op.Result.Object, _ = vclock.MergeOrLater(op.Result.Object, got.Object)
	op.advanceSession(op.Result.Object)
	return nil
}

// deleteInSession sends a delete to the coordinator. A delete without a context also finds the values that the session has seen.
func (op *Op) deleteInSession(ctx context.Context, r quorum.DeleteRequest) (quorum.DeleteResult, error) {
	if op.Session == nil {
		return op.Config.Coordinator.Delete(ctx, r)
	}
	r.Session = op.Session.next
	r.ReturnBody = true
	if r.Lossy && r.HasContext {
		r.Context = r.Context.Join(op.Session.given)
	}
	done, err := op.Config.Coordinator.Delete(ctx, r)
	if err != nil {
		return done, err
	}
	if !r.HasContext {
		op.recordSessionStatus(done.Session)
	}
	op.advanceSession(done.Object)
	op.advanceSession(done.Written)
	return done, nil
}

// recordSessionStatus notes the status of a read in the receipt, and forgets the dots of a lapsed session.
func (op *Op) recordSessionStatus(status quorum.SessionStatus) {
	if status == quorum.SessionLapsed {
		op.Session.given, op.Session.next = nil, nil
		op.warn("No member has the writes that this session has seen for the key, because they were deleted or have expired, " +
			"or were lost with their only disk.")
	}
	op.noteSession(status.String())
}

// noteSession adds the session's status to the receipt, unless an earlier read of the operation has done so.
func (op *Op) noteSession(status string) {
	if !op.Session.noted {
		op.Session.noted = true
		op.Result.Notes += " session=" + status
	}
}

// advanceSession adds an object that was read or written to the session, if there is one.
func (op *Op) advanceSession(o vclock.Object) {
	if op.Session != nil {
		op.Session.next = o.AdvanceSession(op.Session.next, op.Options.Lossy)
	}
}

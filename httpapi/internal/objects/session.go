package objects

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// This file implements session guarantees. A request with a session reaches the coordinator through a
// [session], which adds the token's dots to reads, and derives the next token from every result.

// maxDotsOnWrite limits the token of a write, which can only grow if the coordinator has not seen the
// session's earlier writes. The room up to vclock.MaxSessionDots keeps the next token valid for a read.
const maxDotsOnWrite = vclock.MaxSessionDots / 2

// session is the session of one request or batch line. It implements Coordinator.
type session struct {
	coordinator Coordinator
	response    *web.Context // receives the token and the receipt note; nil for a batch line
	keyHash     uint64
	given       vclock.Clock // the dots that the request came with
	next        vclock.Clock // the dots for the response
	note        string       // the receipt note, or "" if no read had to satisfy the session
}

// newSession decodes the tokens of a request. The session of a consistent type has no dots, because
// every read there is current.
func (g *Group) newSession(tokens string, o *objectRequest, isWrite bool) (*session, *web.Error) {
	dots, err := vclock.DecodeSession(tokens, o.bind.keyHash)
	switch {
	case err != nil:
		return nil, web.BadRequest(web.BadHeader, web.SessionHeader+": "+err.Error())
	case o.kind != ordinaryType:
		dots = nil
	case isWrite && len(dots) > maxDotsOnWrite:
		return nil, web.BadRequest(web.BadHeader, web.SessionHeader+": the session token is too large for a write; "+
			"read the key with this token, and write with the token from that response")
	}
	return &session{coordinator: g.cfg.Coordinator, keyHash: o.bind.keyHash, given: dots, next: dots}, nil
}

// isSessionToken reports whether text is a session token of any key, as opposed to a context or corrupt text.
func isSessionToken(text string, bind contextBinding) bool {
	if _, err := vclock.DecodeContext(text, bind.keyHash); err == nil || errors.Is(err, vclock.ErrContextForeign) {
		return false
	}
	_, err := vclock.DecodeSession(text, bind.keyHash)
	return (err == nil || errors.Is(err, vclock.ErrSessionForeign)) && text != vclock.NewSession && !strings.Contains(text, ",")
}

// tokenAsContextError rejects a session token that was sent in place of the named context.
func tokenAsContextError(name string) *web.Error {
	return web.BadRequest(web.BadContext, name+" is a session token, which belongs in "+web.SessionHeader+
		"; read this key and use the context from that response")
}

// bindRequest is like bindContexts, and also opens the session of a single request that has one. From
// then on every response has a token, even an error. If this node is not an owner of the key, the
// response also names an owner.
func (g *Group) bindRequest(c *web.Context, r *http.Request, o *objectRequest) (e *web.Error) {
	name := o.key.Name()
	if owner := g.cfg.OwnerAddress(name); owner != "" {
		c.Header()[web.OwnerHeader] = []string{owner}
	}
	g.bindContexts(o, name)
	if len(r.Header[web.SessionHeader]) == 0 {
		return nil
	}
	isWrite := r.Method != http.MethodGet && r.Method != http.MethodHead
	if o.session, e = g.newSession(web.HeaderValue(r.Header, web.SessionHeader), o, isWrite); e != nil {
		return e
	}
	o.session.response = c
	c.Header()[web.SessionHeader] = []string{o.session.token()}
	if !isWrite {
		c.Header()["Cache-Control"] = []string{"no-cache"} // A cached response could be older than the token.
	}
	return nil
}

// coordinatorFor returns the coordinator through which a request reads and writes.
func (g *Group) coordinatorFor(o *objectRequest) Coordinator {
	if o.session != nil {
		return o.session
	}
	return g.cfg.Coordinator
}

// precheckGet runs the read before a write. A read that only looks for an earlier attempt does not have
// to satisfy the session, but its result still enters the token, because it may be the write's result.
func (g *Group) precheckGet(ctx context.Context, o *objectRequest, n precheckReasons, r quorum.GetRequest) (quorum.GetResult, error) {
	if o.session == nil || n != (precheckReasons{idempotent: true}) {
		return g.coordinatorFor(o).Get(ctx, r)
	}
	got, err := g.cfg.Coordinator.Get(ctx, r)
	if err == nil {
		o.session.advance(got.Object, r.Lossy)
	}
	return got, err
}

// Get reads an object that is at least as recent as the session.
func (s *session) Get(ctx context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	r.Session = s.next
	got, err := s.coordinator.Get(ctx, r)
	if err == nil {
		s.recordStatus(got.Session)
		s.advance(got.Object, r.Lossy)
	}
	return got, err
}

// Put writes, and adds the write's dot to the session. It requests the resulting object, because a
// forwarded put reports its dot in no other way. Owners of all releases support that.
func (s *session) Put(ctx context.Context, r quorum.PutRequest) (quorum.PutResult, error) {
	r.ReturnBody = true
	if r.Lossy && r.Update == nil {
		// The write replaces what the session has seen. Otherwise the wall clocks of two coordinators
		// would decide between the session's own writes.
		r.Context = r.Context.Join(s.given)
	}
	done, err := s.coordinator.Put(ctx, r)
	if err == nil {
		s.advance(done.Object, r.Lossy)
	}
	return done, err
}

// catchUp returns the object that a write has returned, merged with the session's writes that it lacks. Only
// in that case does it run the read r. After an error, it returns the object unchanged.
func (s *session) catchUp(ctx context.Context, written vclock.Object, r quorum.GetRequest) (vclock.Object, error) {
	if r.Session = slices.DeleteFunc(slices.Clone(s.next), written.Clock.Covers); len(r.Session) == 0 {
		return written, nil
	}
	// The client has asked for no read quorum, so any replica with the writes will do.
	r.R, r.PR, r.NodeConfirms, r.NotFoundOK, r.RepairBefore = 1, 0, 0, true, false
	got, err := s.coordinator.Get(ctx, r)
	if err != nil {
		s.addNote("unsatisfied")
		return written, err
	}
	if got.Session == quorum.SessionMet {
		got.Session = quorum.SessionWidened // The replica that applied the write was not enough.
	}
	s.recordStatus(got.Session)
	merged, _ := vclock.MergeOrLater(written, got.Object)
	s.advance(merged, r.Lossy)
	return merged, nil
}

// Delete is like Put. A delete without a context also finds the values that the session has seen.
func (s *session) Delete(ctx context.Context, r quorum.DeleteRequest) (quorum.DeleteResult, error) {
	r.Session, r.ReturnBody = s.next, true
	if r.Lossy && r.HasContext {
		r.Context = r.Context.Join(s.given)
	}
	done, err := s.coordinator.Delete(ctx, r)
	if err != nil {
		return done, err
	}
	if !r.HasContext {
		s.recordStatus(done.Session)
	}
	s.advance(done.Object, r.Lossy)
	s.advance(done.Written, r.Lossy)
	return done, nil
}

// recordStatus notes the status of the request's first read in the receipt, and forgets the dots of a
// lapsed session.
func (s *session) recordStatus(status quorum.SessionStatus) {
	if status == quorum.SessionLapsed {
		s.given, s.next = nil, nil
		if s.response != nil {
			s.response.Warn("No member has the writes that this session has seen for the key, because they were deleted or have expired, " +
				"or were lost with their only disk.")
		}
	}
	s.addNote(status.String())
}

// addNote adds the session's status to the receipt, unless an earlier read of the request has done so.
func (s *session) addNote(status string) {
	if s.note != "" {
		return
	}
	if s.note = " session=" + status; s.response != nil {
		s.response.ReceiptNotes += s.note
	}
}

// advance adds an object that was read or written to the token of the response.
func (s *session) advance(o vclock.Object, lastWriteWins bool) {
	if s.next = o.AdvanceSession(s.next, lastWriteWins); s.response != nil {
		s.response.Header()[web.SessionHeader] = []string{s.token()}
	}
}

func (s *session) token() string { return vclock.EncodeSession(s.next, s.keyHash) }

// batchSessions holds the sessions of a batch. A line continues the session of the earlier lines with
// the same key, because the client cannot know their tokens yet.
type batchSessions struct {
	allLines bool     // the request has the session header, so lines without tokens have a session too
	latest   sync.Map // maps a key to the vclock.Clock after its latest line
}

// open handles the session header of a batch. The response repeats the header, by which a client
// recognizes a node that supports sessions.
func (b *batchSessions) open(c *web.Context, r *http.Request) *web.Error {
	if b.allLines = len(r.Header[web.SessionHeader]) > 0; !b.allLines {
		return nil
	}
	if web.HeaderValue(r.Header, web.SessionHeader) != vclock.NewSession {
		return web.BadRequest(web.BadHeader, `on a batch, the header `+web.SessionHeader+` must be "new"; `+
			`put the token of each key into the field "session" of its line`)
	}
	c.Header()[web.SessionHeader] = []string{vclock.NewSession}
	return nil
}

// openSession sets o.session if the line has a session.
func (b *batch) openSession(o *objectRequest, l *batchLine) (e *web.Error) {
	tokens := vclock.NewSession
	if l.session != nil {
		tokens = *l.session
	} else if !b.sessions.allLines {
		return nil
	}
	if o.session, e = b.group.newSession(tokens, o, l.op != batchGet); e != nil {
		return e
	}
	if earlier, ok := b.sessions.latest.Load(l.key); ok {
		o.session.given = o.session.given.Join(earlier.(vclock.Clock))
		o.session.next = o.session.given
	}
	return nil
}

// closeSession adds the token and the receipt note to the result of a line that has a session.
func (b *batch) closeSession(s *session, result *Result) {
	if s == nil {
		return
	}
	b.sessions.latest.Store(result.Key, s.next)
	if result.Session = s.token(); result.Receipt != "" {
		result.Receipt += s.note
	}
}

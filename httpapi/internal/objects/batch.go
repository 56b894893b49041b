package objects

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// These constants limit batches. The limits on values, names and metadata also apply to each line.
const (
	maxBatchLines = 1000    // A batch with more lines gets 413 before any line runs.
	maxBatchBytes = 8 << 20 // A larger body gets 413 too.
	// batchWindow limits the lines of one batch that are running, or are finished and waiting for
	// an earlier result to be sent. Fewer lines that return values are started if their results
	// would exceed batchWindowBytes. Their size is estimated from recent results, starting with
	// initialResultBytes.
	batchWindow        = 64
	batchWindowBytes   = 4 << 20
	initialResultBytes = 1 << 20
	// DefaultMaxBatches is the default limit on the batches in flight on one node. At this limit,
	// batches use half of the coordinator's request slots, and their bodies use at most 256 MiB.
	DefaultMaxBatches = 32
)

// batch is the state of one batch request, whose lines are operations on one bucket.
type batch struct {
	sessions batchSessions

	group             *Group
	template          objectRequest // the request that each line copies and adds its key to
	putOptions        quorum.Options
	deleteOptions     quorum.Options
	allowBlind        bool   // the bucket accepts puts without a context
	notes             string // appended to every receipt
	realm             string // the cluster identity to which contexts are bound
	attempt           int    // the client's attempt number, or 0 if it sent none
	deadline          time.Time
	lines             [][]byte // the non-blank lines of the request
	started           int
	next              *parsedLine              // the next line to start, if peekLine has parsed it
	pendingValues     int                      // started lines that return values and have not been sent
	recentResultBytes int                      // the size of recent results with values, or 0 before the first
	replies           []chan batchReply        // the unsent replies, by line number modulo batchWindow
	lastDone          map[string]chan struct{} // by key; closed when the key's most recently started line finishes
	written           map[string]bool          // the keys written so far, if the batch has an Idempotency-Key
	mayWrite          func() *web.Error        // checks the write permission of the caller
	wg                sync.WaitGroup
}

// postBatch serves a batch. Each line of the body is an independent operation, and the response has
// one result line for each, in the same order. Lines for the same key run in sequence, and all
// other lines run concurrently. A failed line does not affect the other lines. Each line counts
// against the caller's rate limit. The batch is rejected with 503 if MaxBatches are already in
// flight.
func (g *Group) postBatch(c *web.Context, r *http.Request) *web.Error {
	defer g.batches.Add(-1)
	if g.batches.Add(1) > g.cfg.MaxBatches {
		return web.TryLater(web.Overloaded, "too many batches are in flight on this node; try again later")
	}
	b, e := g.newBatch(c, r)
	if e != nil {
		return e
	}
	if e := b.sessions.open(c, r); e != nil {
		return e
	}
	c.Charge(len(b.lines) - 1)
	b.run(c, r)
	return nil
}

// newBatch validates the headers and query of a batch, reads its body, and starts its timeout. It
// parses the lines only if the batch may have to create a built-in bucket type.
func (g *Group) newBatch(c *web.Context, r *http.Request) (*batch, *web.Error) {
	media, _, _ := strings.Cut(web.HeaderValue(r.Header, "Content-Type"), ";")
	if !strings.EqualFold(strings.TrimSpace(media), "application/x-ndjson") {
		return nil, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader, "Content-Type must be application/x-ndjson")
	}
	if coding := web.HeaderValue(r.Header, "Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return nil, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader, "Content-Encoding is not supported for batches; "+
			"send the batch uncompressed")
	}
	o, e := g.parseObjectRequest(c, r)
	if e != nil {
		return nil, e
	}
	if o.idempotencyKey, e = parseBatchHeaders(r.Header); e != nil {
		return nil, e
	}
	unknownType := g.checkType(&o)
	if _, builtIn := props.BuiltInDataType(o.key.Type); unknownType != nil && !builtIn {
		return nil, unknownType
	}
	g.bindContexts(&o, o.key.Name())
	b := &batch{group: g, template: o, notes: c.ReceiptNotes,
		realm: g.cfg.Node.Ring().Realm(), attempt: parseAttempt(r.Header),
		replies: make([]chan batchReply, batchWindow), lastDone: map[string]chan struct{}{}, written: map[string]bool{}}
	b.applyProperties()
	b.mayWrite = func() *web.Error { return c.Authorize(web.WriteBucket, r) }
	if b.lines, e = readBatchLines(c, r); e != nil {
		return nil, e
	}
	if unknownType != nil {
		if e := b.createTypeForUpdates(c, r, unknownType); e != nil {
			return nil, e
		}
		b.applyProperties()
	}
	if o.kind == uncreatedType {
		if e := b.createTypeForWrites(c, r); e != nil {
			return nil, e
		}
	}
	// The timeout starts only now, because the server separately limits the time for sending the
	// body.
	b.deadline = time.Now().Add(b.putOptions.Timeout)
	return b, nil
}

// applyProperties sets the options of the lines from the bucket's current properties.
func (b *batch) applyProperties() {
	g, o := b.group, &b.template
	b.putOptions, b.deleteOptions = g.quorumOptions(o), g.deleteOptions(o)
	b.allowBlind = !g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket).RequireContext
}

// readBatchLines reads the body of a batch and returns its non-blank lines. It fails with 413 if
// the body exceeds maxBatchBytes or maxBatchLines.
func readBatchLines(c *web.Context, r *http.Request) (lines [][]byte, e *web.Error) {
	body, err := web.ReadBody(c, r, maxBatchBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, web.NewError(http.StatusRequestEntityTooLarge, web.ValueTooLarge, fmt.Sprintf("the batch is larger than "+
			"the limit of %d bytes", maxBatchBytes))
	}
	if err != nil {
		return nil, c.BodyError(err)
	}
	for line := range bytes.Lines(body) {
		// Some editors and PowerShell start a file with a byte-order mark.
		if line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\ufeff"))); len(line) > 0 {
			lines = append(lines, line)
		}
		if len(lines) > maxBatchLines {
			return nil, web.NewError(http.StatusRequestEntityTooLarge, web.BadBody, fmt.Sprintf("the batch has more than %d lines; "+
				"split it into several batches", maxBatchLines))
		}
	}
	return lines, nil
}

// parseBatchHeaders returns the Idempotency-Key of a batch, or "". It rejects headers that apply to
// a single object, because ignoring them could cause the very overwrite that they should prevent.
func parseBatchHeaders(h http.Header) (string, *web.Error) {
	for _, name := range [...]string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since",
		"X-Riak-If-Not-Modified", "X-Riak-Vclock", "X-Cartwheel-Request-Id"} {
		if len(h[name]) > 0 {
			return "", web.BadRequest(web.BadHeader, "the header "+name+" applies to a single object and is not allowed on a batch; "+
				`use the fields "context" and "request_id" in each line instead`)
		}
	}
	if len(h[web.ExpiresHeader]) > 0 {
		return "", web.BadRequest(web.BadHeader, "the header "+web.ExpiresHeader+` is not allowed on a batch; use the field "expires" in each line instead`)
	}
	return parseIdempotencyKey(h)
}

// batchReply is the result of one line, ready to be sent.
type batchReply struct {
	text         []byte
	large        *Result // replaces text if the values must be streamed
	reserved     int64   // bytes of the response budget, released after sending
	returnsValue bool
}

// parsedLine is a parsed line, with the error that rejects it if it is invalid.
type parsedLine struct {
	batchLine
	err *web.Error
}

// returnsValue reports whether the result of a line may contain a value.
func (b *batch) returnsValue(l *parsedLine) bool {
	return l.err == nil && (l.op == batchGet || l.op != batchDelete && b.template.params.returnBody)
}

// run executes the lines and sends their results in order. If the client disconnects, it starts no
// further lines. It returns when all started lines have finished.
func (b *batch) run(c *web.Context, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	sent := 0
	defer func() {
		cancel()
		b.wg.Wait()
		for ; sent < b.started; sent++ {
			b.group.router.ResponseBudget.Give((<-b.replies[sent%batchWindow]).reserved)
		}
	}()
	c.Header()["Content-Type"] = []string{"application/x-ndjson"}
	c.WriteHeader(http.StatusOK)
	out := bufio.NewWriterSize(c, 16<<10)
	for sent < len(b.lines) {
		for b.started < min(len(b.lines), sent+batchWindow) && (b.started == sent || b.hasMemoryForNext()) {
			b.startNextLine(ctx)
		}
		reply := <-b.replies[sent%batchWindow]
		sent++
		err := reply.send(c, out)
		b.group.router.ResponseBudget.Give(reply.reserved)
		if err != nil {
			return
		}
		if reply.returnsValue {
			b.pendingValues--
			b.recentResultBytes = max(reply.encodedSize(), b.recentResultBytes-b.recentResultBytes/8)
		}
	}
	_ = out.Flush() // An error means that the client has disconnected.
}

// send writes the reply with a fresh write deadline. The deadline keeps a slow client from
// occupying one of the few batch slots for long.
func (r *batchReply) send(c *web.Context, out *bufio.Writer) error {
	if r.encodedSize() <= web.UncountedBytes {
		c.ExtendWriteDeadline()
		return r.write(out)
	}
	c.SetWriteTimeout(web.TimeToRead(int64(r.encodedSize())))
	defer c.ExtendWriteDeadline()
	return errors.Join(r.write(out), out.Flush())
}

// write writes the result of one batch line to out as a line of JSON, and streams any large values.
func (r *batchReply) write(out *bufio.Writer) error {
	if r.large != nil {
		return r.large.writeStreamed(out)
	}
	_, err := out.Write(r.text)
	return err
}

// encodedSize estimates the length of the reply in bytes, assuming base64 for streamed values.
func (r *batchReply) encodedSize() int {
	if r.large != nil {
		return int(r.large.valueBytes / 3 * 4)
	}
	return len(r.text)
}

// peekLine parses and returns the next line, without starting it.
func (b *batch) peekLine() *parsedLine {
	if b.next == nil {
		b.next = new(parsedLine)
		b.next.batchLine, b.next.err = b.parseLine(b.started)
	}
	return b.next
}

// hasMemoryForNext reports whether the result of the next line would probably fit into
// batchWindowBytes, together with the pending results.
func (b *batch) hasMemoryForNext() bool {
	return !b.returnsValue(b.peekLine()) || b.pendingValues < batchWindowBytes/cmp.Or(b.recentResultBytes, initialResultBytes)
}

// startNextLine runs the next line on its own goroutine, after any earlier line for the same key.
// An invalid line gets its reply at once.
func (b *batch) startNextLine(ctx context.Context) {
	line := b.peekLine()
	reply := batchReply{returnsValue: b.returnsValue(line)}
	replyCh := make(chan batchReply, 1)
	b.replies[b.started%batchWindow] = replyCh
	b.started++
	b.next = nil
	if reply.returnsValue {
		b.pendingValues++
	}
	if line.err != nil {
		rejected := b.rejectLine(line.key, line.err)
		reply.text = rejected.encode()
		replyCh <- reply
		return
	}
	before, done := b.lastDone[line.key], make(chan struct{})
	b.lastDone[line.key] = done
	b.wg.Go(func() {
		defer close(done)
		if before != nil {
			<-before
		}
		b.executeLine(ctx, &line.batchLine, &reply)
		replyCh <- reply
	})
}

// parseLine parses line i, and checks its size limits and the caller's write permission. In a batch
// with an Idempotency-Key, it also rejects a second write to the same key. It must therefore be
// called once for each line, in order.
func (b *batch) parseLine(i int) (batchLine, *web.Error) {
	g, raw := b.group, b.lines[i]
	// Allow six bytes per byte, because some encoders write every non-ASCII character as a \u
	// escape.
	if limit := 6 * (g.cfg.MaxValueBytes + g.cfg.MaxMetadataBytes + web.MaxNameBytes); int64(len(raw)) > limit {
		return batchLine{}, web.NewError(http.StatusRequestEntityTooLarge, web.ValueTooLarge, fmt.Sprintf("the line is longer than "+
			"the limit of %d bytes", limit))
	}
	line, err := parseBatchLine(raw)
	if err != nil {
		return line, web.BadRequest(web.BadBody, err.Error())
	}
	if line.op != batchGet {
		if e := b.mayWrite(); e != nil {
			return line, e
		}
	}
	if e := b.checkLineConditions(&line); e != nil {
		return line, e
	}
	if int64(len(line.value)) > g.cfg.MaxValueBytes {
		return line, web.NewError(http.StatusRequestEntityTooLarge, web.ValueTooLarge,
			fmt.Sprintf("the value is larger than the limit of %d bytes", g.cfg.MaxValueBytes))
	}
	if b.template.idempotencyKey != "" && line.op != batchGet {
		if len(line.header["X-Cartwheel-Request-Id"]) > 0 {
			return line, web.BadRequest(web.BadHeader, "request_id cannot be combined with the Idempotency-Key header; send only one of them")
		}
		// If a key were written twice, a retry would recognize only the later write and repeat the
		// earlier one.
		if b.written[line.key] {
			return line, web.BadRequest(web.BadBody, "a batch with an Idempotency-Key may write each key only once")
		}
		b.written[line.key] = true
	}
	return line, web.CheckKeyLength(b.keyOf(&line))
}

func (b *batch) keyOf(l *batchLine) ring.Key {
	k := b.template.key
	k.Key = l.key
	return k
}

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

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// Bounds of batches. Those of values, names and metadata hold for every line as well.
const (
	maxBatchLines = 1000    // more is 413, before anything is done
	maxBatchBytes = 8 << 20 // of the body; likewise
	// batchWindow is how many lines of one batch are under way, or done and waiting for an
	// earlier one to be answered, since they leave in the order of the lines. Of those that show
	// values there are fewer, if as many as large as the last ones would take more than batchRoom
	// bytes; the first answer is taken to be as large as firstAnswer.
	batchWindow = 64
	batchRoom   = 4 << 20
	firstAnswer = 1 << 20
	// maxBatches is how many batches a node has under way by default; further ones are 503. With all
	// of them half of the places for requests are left to others, and the bodies take 256 MiB.
	DefaultMaxBatches = 32
)

// batch is a batch of operations on one bucket on its way.
type batch struct {
	group    *Group
	object   object // of no key; its name is that of each line, as the key makes part of request ids
	put      quorum.Options
	delete   quorum.Options
	blind    bool   // puts need no context
	notes    string // for all receipts
	cluster  string // uuid, part of what a context is bound to
	attempt  int    // how often the client sends the lines; 0 if it does not say
	deadline time.Time
	lines    [][]byte // of the request, without blank ones
	started  int
	next     *parsedLine              // the line after those started, once somebody has looked at it
	showing  int                      // lines that show values, started and not sent
	size     int                      // of their answers, as the last ones were; 0 before the first
	answers  []chan batchReply        // for the lines from the one that is answered next to started, at their index modulo batchWindow
	last     map[string]chan struct{} // of each key, closed when the last line started for it is done
	written  map[string]bool          // keys, under an Idempotency-Key
	mayWrite func() *web.Error        // checks the write permission of the caller
	wg       sync.WaitGroup
}

// postBatch answers a batch: each line of the body is an operation of its own, and the
// answer has a line for each in the same order. Lines of one key are done one after the
// other, all others as they come. What one line does or fails to do changes nothing for
// the others.
func (g *Group) postBatch(c *web.Context, r *http.Request) *web.Error {
	defer g.batches.Add(-1)
	if g.batches.Add(1) > g.cfg.MaxBatches {
		return web.TryLater(web.Overloaded, "too many batches are in flight on this node; try again later")
	}
	b, e := g.batch(c, r)
	if e != nil {
		return e
	}
	c.Charge(len(b.lines) - 1)
	b.run(c, r)
	return nil
}

// batch reads everything of a batch but its lines' content.
func (g *Group) batch(c *web.Context, r *http.Request) (*batch, *web.Error) {
	media, _, _ := strings.Cut(web.HeaderValue(r.Header, "Content-Type"), ";")
	if !strings.EqualFold(strings.TrimSpace(media), "application/x-ndjson") {
		return nil, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader, "Content-Type must be application/x-ndjson")
	}
	if coding := web.HeaderValue(r.Header, "Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return nil, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader, "Content-Encoding is not supported for batches; "+
			"send the batch uncompressed")
	}
	o, e := g.object(c, r)
	if e != nil {
		return nil, e
	}
	if o.name, e = batchName(r.Header); e != nil {
		return nil, e
	}
	if e := g.router.CheckType(o.key); e != nil {
		return nil, e
	}
	if e := g.bindContexts(&o); e != nil {
		return nil, e
	}
	b := &batch{group: g, put: g.options(&o), delete: g.deleteOptions(&o), notes: c.ReceiptNotes,
		cluster: g.cfg.Node.Ring().Realm(), attempt: attempts(r.Header),
		answers: make([]chan batchReply, batchWindow), last: map[string]chan struct{}{}, written: map[string]bool{}}
	b.blind = !g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket).RequireContext
	b.object = o
	b.mayWrite = func() *web.Error { return c.Authorize(web.WriteBucket, r) }
	if b.lines, e = batchLines(c, r); e != nil {
		return nil, e
	}
	b.deadline = time.Now().Add(b.put.Timeout) // only now: what the client takes to send is bounded by the server
	return b, nil
}

// batchLines reads the body.
func batchLines(c *web.Context, r *http.Request) (lines [][]byte, e *web.Error) {
	body, err := web.ReadBody(c, r, maxBatchBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, web.NewError(http.StatusRequestEntityTooLarge, web.ValueTooLarge, fmt.Sprintf("the batch is larger than "+
			"the limit of %d bytes", maxBatchBytes))
	}
	if err != nil {
		return nil, c.BodyError(err)
	}
	for line := range bytes.Lines(body) {
		// Editors and PowerShell begin a file with a byte-order mark.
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

// batchName returns the Idempotency-Key of a batch, "" without one, and refuses headers that speak
// of one object: to leave them aside would be to do what they were to prevent.
func batchName(h http.Header) (string, *web.Error) {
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
	return idempotencyKey(h)
}

// batchReply is the answer to a line.
type batchReply struct {
	text  []byte
	large *Result // in place of text: see pieceBytes
	held  int64   // bytes of API.answers, until it is sent
	shows bool    // the line shows values
}

// parsedLine is a line, or why it is not carried out.
type parsedLine struct {
	batchLine
	failure *web.Error
}

// shows reports whether the answer may have a value.
func (b *batch) shows(l *parsedLine) bool {
	return l.failure == nil && (l.op == batchGet || l.op == batchPut && b.object.params.returnBody)
}

// run does the lines and sends their answers. It returns when all lines that were started are
// done; when the client goes away no more are.
func (b *batch) run(c *web.Context, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	sent := 0
	defer func() {
		cancel()
		b.wg.Wait()
		for ; sent < b.started; sent++ {
			b.group.router.ResponseBudget.Give((<-b.answers[sent%batchWindow]).held)
		}
	}()
	c.Header()["Content-Type"] = []string{"application/x-ndjson"}
	c.WriteHeader(http.StatusOK)
	out := bufio.NewWriterSize(c, 16<<10)
	for sent < len(b.lines) {
		for b.started < min(len(b.lines), sent+batchWindow) && (b.started == sent || b.fits()) {
			b.start(ctx)
		}
		reply := <-b.answers[sent%batchWindow]
		sent++
		err := reply.send(c, out)
		b.group.router.ResponseBudget.Give(reply.held)
		if err != nil {
			return
		}
		if reply.shows {
			b.showing--
			b.size = max(reply.size(), b.size-b.size/8)
		}
	}
	_ = out.Flush() // an error means that the client is gone
}

// send writes the answer. The client has a time for each, as few batches may be under way.
func (r *batchReply) send(c *web.Context, out *bufio.Writer) error {
	if r.size() <= web.UncountedBytes {
		c.ExtendWriteDeadline()
		return r.write(out)
	}
	c.SetWriteTimeout(web.TimeToRead(int64(r.size())))
	defer c.ExtendWriteDeadline()
	return errors.Join(r.write(out), out.Flush())
}

func (r *batchReply) write(out *bufio.Writer) error {
	if r.large != nil {
		return r.large.stream(out)
	}
	_, err := out.Write(r.text)
	return err
}

// size returns about how long the answer is. Values count as in base64.
func (r *batchReply) size() int {
	if r.large != nil {
		return int(r.large.bytes / 3 * 4)
	}
	return len(r.text)
}

// peek returns the next line to start.
func (b *batch) peek() *parsedLine {
	if b.next == nil {
		b.next = new(parsedLine)
		b.next.batchLine, b.next.failure = b.parse(b.started)
	}
	return b.next
}

// fits reports whether the next line may be started though earlier ones are not answered.
func (b *batch) fits() bool {
	return !b.shows(b.peek()) || b.showing < batchRoom/cmp.Or(b.size, firstAnswer)
}

// start begins the next line.
func (b *batch) start(ctx context.Context) {
	line := b.peek()
	reply := batchReply{shows: b.shows(line)}
	answer := make(chan batchReply, 1)
	b.answers[b.started%batchWindow] = answer
	b.started++
	b.next = nil
	if reply.shows {
		b.showing++
	}
	if line.failure != nil {
		refused := b.refuse(line.key, line.failure)
		reply.text = refused.encode()
		answer <- reply
		return
	}
	before, done := b.last[line.key], make(chan struct{})
	b.last[line.key] = done
	b.wg.Go(func() {
		defer close(done)
		if before != nil {
			<-before
		}
		b.do(ctx, &line.batchLine, &reply)
		answer <- reply
	})
}

// parse reads a line and checks its bounds.
func (b *batch) parse(i int) (batchLine, *web.Error) {
	g, raw := b.group, b.lines[i]
	// Whatever fits its own bound does so as well if each of its bytes is escaped (\u0020), as some
	// programs write all that is not ASCII.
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
	if int64(len(line.value)) > g.cfg.MaxValueBytes {
		return line, web.NewError(http.StatusRequestEntityTooLarge, web.ValueTooLarge,
			fmt.Sprintf("the value is larger than the limit of %d bytes", g.cfg.MaxValueBytes))
	}
	if b.object.name != "" && line.op != batchGet {
		if len(line.header["X-Cartwheel-Request-Id"]) > 0 {
			return line, web.BadRequest(web.BadHeader, "request_id cannot be combined with the Idempotency-Key header; send only one of them")
		}
		// Of two writes the repetition would find only the later one, and do the earlier again.
		if b.written[line.key] {
			return line, web.BadRequest(web.BadBody, "a batch with an Idempotency-Key may write each key only once")
		}
		b.written[line.key] = true
	}
	return line, web.CheckKeyLength(b.key(&line))
}

func (b *batch) key(l *batchLine) ring.Key {
	k := b.object.key
	k.Key = l.key
	return k
}

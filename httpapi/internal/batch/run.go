package batch

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
)

// startedLine is what the next line with the same key needs from a line. That line continues the session, because the client
// cannot know the token yet.
type startedLine struct {
	running sync.WaitGroup
	session *keyops.Session // the key's latest session, or nil; valid once the line has finished
}

// lineReply is the result of one line, ready to be sent.
type lineReply struct {
	text         []byte
	large        *render.Result // replaces text if the values must be streamed
	reserved     int64          // bytes of the response budget, released after sending
	returnsValue bool
}

// parsedLine is a parsed line, with the error that rejects it if it is invalid.
type parsedLine struct {
	objects.Line
	err *web.Error
}

// returnsValue reports whether the result of a line may contain a value.
func (b *batch) returnsValue(l *parsedLine) bool {
	return l.err == nil && (l.Action == keyops.Get || l.Action != keyops.Delete && b.template.ReturnBody)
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
func (r *lineReply) send(c *web.Context, out *bufio.Writer) error {
	if r.encodedSize() <= web.UncountedBytes {
		c.ExtendWriteDeadline()
		return r.write(out)
	}
	c.SetWriteTimeout(web.TimeToRead(int64(r.encodedSize())))
	defer c.ExtendWriteDeadline()
	return errors.Join(r.write(out), out.Flush())
}

// write writes the result of one batch line to out as a line of JSON, and streams any large values.
func (r *lineReply) write(out *bufio.Writer) error {
	if r.large != nil {
		return r.large.WriteStreamed(out)
	}
	_, err := out.Write(r.text)
	return err
}

// encodedSize estimates the length of the reply in bytes, assuming base64 for streamed values.
func (r *lineReply) encodedSize() int {
	if r.large != nil {
		return int(r.large.ValueBytes / 3 * 4)
	}
	return len(r.text)
}

// peekLine parses and returns the next line, without starting it.
func (b *batch) peekLine() *parsedLine {
	if b.next == nil {
		b.next = new(parsedLine)
		b.next.Line, b.next.err = b.parseLine(b.started)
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
	reply := lineReply{returnsValue: b.returnsValue(line)}
	replyCh := make(chan lineReply, 1)
	b.replies[b.started%batchWindow] = replyCh
	b.started++
	b.next = nil
	if reply.returnsValue {
		b.pendingValues++
	}
	if line.err != nil {
		rejected := b.template.RejectLine(line.Key, line.err)
		reply.text = rejected.Encode()
		replyCh <- reply
		return
	}
	before := b.latest[line.Key]
	current := new(startedLine)
	current.running.Add(1)
	b.latest[line.Key] = current
	b.wg.Go(func() {
		defer current.running.Done()
		if before != nil {
			before.running.Wait()
			current.session = before.session
		}
		result := b.template.RunLine(ctx, &line.Line, time.Until(b.deadline), current.session)
		current.session = cmp.Or(result.NextSession, current.session)
		reply.reserved = result.Reserved
		if result.IsEncodedInPieces() {
			reply.large = &result.Result
		} else {
			reply.text = result.Encode()
		}
		replyCh <- reply
	})
}

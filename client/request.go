package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// maxReplyBytes bounds a reply in memory: a server's largest object (16 MiB with all
	// siblings) fits several times.
	maxReplyBytes = 64 << 20
	// maxMessageBytes bounds the text of an error.
	maxMessageBytes = 1 << 10
	// expectBytes is the size from which a value waits for the server's consent before it is
	// sent. It is the server's default limit: a larger value is probably refused, and a refusal
	// that meets a half-sent body may be lost with the connection.
	expectBytes = 1 << 20
	// serverGrace is how much longer than the server's own limit an attempt waits, so that the
	// server's answer about its timeout still arrives.
	serverGrace = 2 * time.Second
	// maxTimeout is the longest limit of an attempt; a longer one counts as this. Servers read
	// up to 24 days, and no sum with a limit overflows.
	maxTimeout = 24 * time.Hour

	backoffBase = 50 * time.Millisecond
	backoffMax  = time.Second
)

// call is one request, to be sent as often as it takes.
type call struct {
	method  string
	path    string // escaped
	query   url.Values
	header  http.Header
	accept  string
	body    []byte
	timeout time.Duration // the server's limit; 0: the client's
	write   bool
	object  bool // the request reads, writes or deletes one key
	hedge   bool // a second endpoint may be asked meanwhile, see Config.HedgeAfter
	stream  bool // an answer of 200 is left unread, in reply.stream
	// silence is how long a stream may say nothing; 0: as long as the call may take.
	silence time.Duration
	// prompt says that the stream is read without a pause: it is watched to its end, like an answer in one piece.
	prompt bool
	// stay says that there is no other endpoint to go to when this one is silent.
	stay bool
}

// reply is an answer, read to its end.
type reply struct {
	endpoint string
	index    int // of the endpoint
	status   int
	header   http.Header
	body     []byte
	stream   io.ReadCloser // in place of body; closing it ends the request
	doubtful bool          // an earlier attempt of this write may have been executed
}

func (r *reply) receipt() Receipt { return parseReceipt(r.header.Get("X-Cartwheel-Receipt")) }

// message returns the text of an error reply, or its status in words. Outside the object API
// errors are JSON objects with the text under "error".
func (r *reply) message() string {
	var coded struct {
		Error string `json:"error"`
	}
	if strings.HasPrefix(r.header.Get("Content-Type"), "application/json") && json.Unmarshal(r.body, &coded) == nil && coded.Error != "" {
		return coded.Error
	}
	text := strings.TrimSpace(string(r.body[:min(len(r.body), maxMessageBytes)]))
	if text == "" && r.status == http.StatusServiceUnavailable &&
		r.header.Get("X-Cartwheel-Receipt") != "" && r.header.Get("Retry-After") == "" {
		return timedOutText // to a HEAD; whatever else a node answers with 503 says when to come back
	}
	if text == "" || strings.HasPrefix(r.header.Get("Content-Type"), "text/html") {
		return http.StatusText(r.status)
	}
	return text
}

// do sends a call until an answer is final, as the package comment describes.
func (c *Client) do(ctx context.Context, cl call) (*reply, error) {
	var (
		tried    = make([]bool, len(c.endpoints.bases))
		busy     *reply // the last 503, of a node that serves if there was one
		lastErr  error
		doubtful bool
		round    int
		onlyTLS  = true // every attempt ended in a refused handshake
	)
	if cl.timeout < 0 {
		return nil, fmt.Errorf("client: the timeout %v is negative: %w", cl.timeout, ErrBadRequest)
	}
	for attempt := 0; attempt <= max(c.cfg.Retries, 0); attempt++ {
		i, ok := c.endpoints.pick(time.Now(), tried)
		if !ok {
			if busy != nil || onlyTLS {
				break
			}
			if err := pause(ctx, round); err != nil {
				break
			}
			round++
			clear(tried)
			i, _ = c.endpoints.pick(time.Now(), tried)
		}
		tried[i] = true
		if doubtful && cl.header.Get(headerAttempt) != "" {
			cl.header = cl.header.Clone()
			cl.header.Set(headerAttempt, strconv.Itoa(attempt+1))
		}
		cl.stay = attempt >= c.cfg.Retries
		out := c.attempt(ctx, cl, i, tried)
		c.note(ctx, out)
		onlyTLS = onlyTLS && out.err != nil && handshakeRefused(out.err)
		if err := out.err; err != nil {
			lastErr = err
			doubtful = doubtful || cl.write && !neverSent(err)
			if ctx.Err() != nil || out.hopeless() || c.cfg.GiveUpSilent && errors.Is(err, ErrSilent) && !slices.Contains(tried, false) {
				break
			}
			continue
		}
		rep := out.rep
		rep.doubtful, rep.index = doubtful, out.endpoint
		if rep.status == http.StatusTooManyRequests && attempt < c.cfg.Retries && c.awaitTurn(ctx, rep) {
			tried[out.endpoint] = false
			continue
		}
		if rep.status != http.StatusServiceUnavailable || rep.quorumError().timedOut() {
			if doubtful && rep.disowns() {
				return nil, cl.inDoubt(rep.statusError())
			}
			return rep, nil
		}
		if notReady := rep.notReady(); !notReady || busy == nil {
			busy = rep
			doubtful = doubtful || cl.write && !notReady
		}
	}
	// A node that serves nobody cannot speak for one whose answer was lost.
	if busy != nil && ctx.Err() == nil && !(doubtful && busy.notReady()) {
		return busy, nil
	}
	if onlyTLS {
		lastErr = fmt.Errorf("%w: %w", ErrTLS, lastErr)
	}
	return nil, giveUp(ctx, cl, lastErr, doubtful)
}

// giveUp returns the error of a call that got no answer.
func giveUp(ctx context.Context, cl call, err error, doubtful bool) error {
	if cause := ctx.Err(); cause != nil {
		err = fmt.Errorf("client: %s %s: %w", cl.method, cl.path, cause)
	} else if !errors.Is(err, errReplyTooLarge) && !errors.Is(err, ErrBadRequest) {
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	} else {
		err = fmt.Errorf("client: %w", err)
	}
	if doubtful {
		return cl.inDoubt(err)
	}
	return err
}

// inDoubt returns the error of a write that may have been executed.
func (cl call) inDoubt(err error) error {
	return &IndeterminateError{
		RequestID: cl.header.Get(headerRequestID), IdempotencyKey: cl.header.Get(headerIdempotency), Err: err,
	}
}

// pause waits before round n (0, 1, ...) of attempts: exponential, with half of it at random so
// that clients that failed together do not return together.
func pause(ctx context.Context, n int) error {
	d := min(backoffBase<<min(max(n, 0), 10), backoffMax)
	t := time.NewTimer(d/2 + rand.N(d/2))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errReplyTooLarge = fmt.Errorf("the response is larger than %d MiB", maxReplyBytes>>20)

// send makes one attempt at one endpoint. A gateway that answers in place of a node (502, 504)
// is an error like a broken connection.
func (c *Client) send(ctx context.Context, i int, cl call) (*reply, error) {
	base, limit := c.endpoints.bases[i], cl.timeout
	if limit == 0 {
		limit = c.cfg.Timeout
	}
	limit = min(limit, maxTimeout)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline))
	}
	if limit <= 0 {
		<-ctx.Done() // the deadline has passed; its timer may be a moment behind
	}
	if err := ctx.Err(); err != nil {
		return nil, notSent{err}
	}
	ctx, cancel := context.WithTimeout(ctx, limit+serverGrace)
	leave := cancel
	if cl.stay && !c.cfg.GiveUpSilent {
		leave = nil
	}
	wait := c.endpoints.wait(i, len(cl.body), leave)
	if !cl.stream {
		defer cancel()
		rep, err := c.exchange(ctx, base, cl, limit)
		if wait.end() && err != nil {
			err = silenceOf(base, err)
		}
		return rep, err
	}
	body := &openBody{silence: cl.silence, cancel: cancel}
	stop := body.watch()
	rep, err := c.exchange(ctx, base, cl, limit)
	stop()
	if cl.prompt && err == nil && rep.stream != nil {
		body.wait = wait
	} else if wait.end() && (err != nil || rep.stream != nil) {
		if err == nil { // the answer began in that moment, and is called off
			_ = rep.stream.Close()
		}
		err = silenceOf(base, err)
	}
	if err != nil {
		cancel()
		return nil, body.judge(err)
	}
	if rep.stream == nil {
		cancel()
		return rep, nil
	}
	body.ReadCloser, rep.stream = rep.stream, body
	return rep, nil
}

// exchange sends one request and reads the answer, but for what is to be streamed.
func (c *Client) exchange(ctx context.Context, base string, cl call, limit time.Duration) (*reply, error) {
	req, err := cl.request(ctx, base, limit)
	if err != nil {
		return nil, notSent{fmt.Errorf("build the request: %w: %w", ErrBadRequest, err)}
	}
	c.authorize(req)
	var line connecting
	if cl.write {
		req = req.WithContext(line.watch(req.Context()))
	}
	res, err := c.http.Do(req)
	if err != nil {
		return nil, line.judge(err)
	}
	if cl.stream && res.StatusCode == http.StatusOK {
		if err := c.checkSender(ctx, base, cl, res, nil); err != nil {
			_ = res.Body.Close()
			return nil, err
		}
		return &reply{endpoint: base, status: res.StatusCode, header: res.Header, stream: res.Body}, nil
	}
	defer res.Body.Close()
	body, err := readBody(res)
	if err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", base, err)
	}
	if err := c.checkSender(ctx, base, cl, res, body); err != nil {
		return nil, err
	}
	rep := &reply{endpoint: base, status: res.StatusCode, header: res.Header, body: body}
	if rep.status == http.StatusBadGateway || rep.status == http.StatusGatewayTimeout {
		return nil, rep.statusError()
	}
	return rep, nil
}

func (c *Client) authorize(req *http.Request) {
	if c.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.cfg.Token)
	}
}

// readBody reads a reply to its end, in one piece when its length is known.
func readBody(res *http.Response) ([]byte, error) {
	if n := res.ContentLength; n >= 0 && n <= maxReplyBytes && res.Request.Method != http.MethodHead {
		body := make([]byte, n)
		_, err := io.ReadFull(res.Body, body)
		return body, err
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxReplyBytes+1))
	if err == nil && len(body) > maxReplyBytes {
		return nil, errReplyTooLarge
	}
	return body, err
}

// request builds the HTTP request of one attempt.
func (cl call) request(ctx context.Context, base string, limit time.Duration) (*http.Request, error) {
	query := url.Values{"timeout": {millis(limit)}}
	for name, values := range cl.query {
		query[name] = values
	}
	var body io.Reader
	if cl.body != nil {
		body = bytes.NewReader(cl.body)
	}
	req, err := http.NewRequestWithContext(ctx, cl.method, base+cl.path+"?"+query.Encode(), body)
	if err != nil {
		return nil, err
	}
	for name, values := range cl.header {
		req.Header[name] = values
	}
	req.Header.Set("Accept", cl.accept)
	// Said explicitly, or a transport other than the client's own would ask for gzip and decode
	// it. The second part lets a value pass that is stored with an encoding.
	req.Header.Set("Accept-Encoding", "identity, *;q=0.5")
	if len(cl.body) > expectBytes {
		req.Header.Set("Expect", "100-continue")
	}
	return req, nil
}

// connecting knows whether a request ever had a connection. A context that ends while one is made says only
// that it ended.
type connecting struct{ wanted, got atomic.Bool }

func (l *connecting) watch(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { l.wanted.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { l.got.Store(true) },
	})
}

// judge returns err as one of connecting if there was no connection.
func (l *connecting) judge(err error) error {
	if l.wanted.Load() && !l.got.Load() && !neverSent(err) {
		return &net.OpError{Op: "dial", Err: err}
	}
	return err
}

// notSent marks an error from before anything was sent.
type notSent struct{ error }

func (e notSent) Unwrap() error { return e.error }

// neverSent reports whether err proves that no byte of the request reached a server: there was
// no connection. Anything else counts as possibly sent.
func neverSent(err error) bool {
	var unsent notSent
	var op *net.OpError
	return errors.As(err, &unsent) || errors.As(err, &op) && op.Op == "dial" || handshakeRefused(err)
}

package client

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"
)

// listStream is the state of one iteration over a list of names or objects.
type listStream[T any] struct {
	c     *Client
	path  string
	noun  string
	opts  ListOptions // Start, Limit and Continuation are updated when the list is resumed
	query url.Values  // further parameters

	// decode returns the elements of a chunk, or nil if the chunk has no list.
	decode    func(*response, *listChunk) ([]T, error)
	nameOf    func(T) string
	checkNode func(*response) error // if not nil, it can refuse a successful response

	count int64  // the number of elements yielded so far
	last  string // the name of the last element yielded
	gaps  gapSet
}

// listIdleTimeout is how long a streamed list may deliver no data. A node that has no names to send
// sends a keep-alive every ten seconds.
const listIdleTimeout = 45 * time.Second

// errIterationStopped means that the caller broke out of its loop.
var errIterationStopped = errors.New("client: the caller stopped iterating")

// streamNames returns an iterator over a list. noun is "keys" or "buckets". If err is not nil, the
// iterator yields only that error.
func (c *Client) streamNames(ctx context.Context, path, noun string, opts ListOptions, err error) iter.Seq2[string, error] {
	return streamList(ctx, err, listStream[string]{
		c: c, path: path, noun: noun, opts: opts,
		decode: func(_ *response, chunk *listChunk) ([]string, error) { return chunk.decodeNames(noun) },
		nameOf: func(name string) string { return name },
	})
}

// streamList returns an iterator that starts a new copy of the list for each loop. If refusal is not
// nil, the iterator yields only that error.
func streamList[T any](ctx context.Context, refusal error, list listStream[T]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		l := list
		l.gaps = gapSet{}

		err := refusal
		if err == nil {
			err = l.run(ctx, yield)
		}
		if err == nil {
			err = l.gaps.toError()
		}

		if err != nil && !errors.Is(err, errIterationStopped) {
			var none T
			yield(none, err)
		}
	}
}

// run yields all names. If the response is interrupted and canResume allows it, run resumes the
// list after the last name. Only attempts that make no progress count towards Config.Retries. It
// returns errIterationStopped if yield returns false.
func (l *listStream[T]) run(ctx context.Context, yield func(T, error) bool) error {
	deadline := time.Now().Add(l.opts.effectiveTimeout(l.noun))
	for failures := 0; ; failures++ {
		before := l.count
		err := l.requestOnce(ctx, yield)
		listErr, ok := errors.AsType[*ListError](err)
		if ok {
			listErr.Names = l.count
		}
		if !ok || !listErr.started || listErr.timedOut() || !l.canResume() {
			return err
		}
		if l.count > before {
			failures = 0
		}
		if failures >= max(l.c.cfg.Retries, 0) || sleepBackoff(ctx, failures) != nil {
			return err
		}
		if l.count > before && l.opts.Partial {
			l.gaps.add(Gap{Partition: AnyPartition, Reason: "the list was interrupted before the node had reported its gaps: " + listErr.Message})
		}
		if l.count > before && l.skipYielded(l.count-before) {
			return nil
		}
		if l.opts.Timeout = time.Until(deadline); l.opts.Timeout <= 0 {
			return err
		}
	}
}

// canResume reports whether an interrupted list can be continued. An unsorted list can only be
// restarted before its first name, because the remaining names are unknown.
func (l *listStream[T]) canResume() bool { return l.opts.Sorted || l.opts.Limit > 0 || l.count == 0 }

// skipYielded updates the options so that the next request starts after the n names that the last
// request yielded. It reports whether those names have reached the limit.
func (l *listStream[T]) skipYielded(n int64) (done bool) {
	l.opts.Start, l.opts.Continuation = l.last+"\x00", "" // the smallest name after l.last
	if l.opts.Limit == 0 {
		return false
	}
	l.opts.Limit -= int(n)
	return l.opts.Limit <= 0
}

// requestOnce sends one list request, and yields the names in its response. If the response breaks
// off, it puts the endpoint into a cooldown and returns a *ListError. It returns
// errIterationStopped if yield returns false.
func (l *listStream[T]) requestOnce(ctx context.Context, yield func(T, error) bool) error {
	cl, err := l.opts.newCall(l.path, l.noun, "stream")
	if err != nil {
		return err
	}
	maps.Copy(cl.query, l.query)
	cl.stream, cl.idleTimeout = true, listIdleTimeout
	resp, err := l.c.do(ctx, cl)
	if err != nil {
		return err
	}
	if resp.status != http.StatusOK {
		return resp.listError()
	}
	// Close cancels the request if the rest of the response is not needed, so its error is
	// irrelevant.
	defer func() { _ = resp.stream.Close() }()
	if l.checkNode != nil {
		if err := l.checkNode(resp); err != nil {
			return err
		}
	}

	err = l.yieldElements(resp, yield)
	if listErr, ok := errors.AsType[*ListError](err); ok && listErr.Err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("client: list %s after %d names: %w", l.path, l.count, ctx.Err())
		}
		if !listErr.timedOut() {
			l.c.endpoints.recordFailure(resp.endpointIndex, time.Now())
		}
	}
	return err
}

// yieldElements decodes a response chunk by chunk, and yields the elements up to the list's limit. It
// returns errIterationStopped if yield returns false. A complete response ends with a chunk that
// has an empty list or a continuation. Any other ending results in a *ListError.
func (l *listStream[T]) yieldElements(resp *response, yield func(T, error) bool) error {
	body := &boundedReader{r: resp.stream}
	dec := jsontext.NewDecoder(body, listDecoding)
	remaining := cmp.Or(l.opts.Limit, math.MaxInt)

	var objects []listedObject // a buffer for all chunks
	for ended := false; ; {
		chunk := listChunk{Objects: objectList{items: objects[:0]}}
		body.remaining = maxResponseBytes
		err := jsonv2.UnmarshalDecode(dec, &chunk)
		objects = chunk.Objects.items
		if err == io.EOF && ended {
			return nil
		}

		var elements []T
		if err == nil {
			elements, err = l.decode(resp, &chunk)
		}
		clear(objects) // A shorter chunk would otherwise keep large values alive.
		if err != nil || chunk.Error != "" {
			return chunk.toListError(resp, l.count, err)
		}

		gaps, err := chunk.checkGaps(resp, l.opts.Partial)
		if err != nil {
			return err
		}
		l.gaps.add(gaps...)

		for _, element := range elements[:min(len(elements), remaining)] {
			remaining--
			l.count++
			l.last = l.nameOf(element)
			if !yield(element, nil) {
				return errIterationStopped
			}
		}

		ended = elements != nil && len(elements) == 0 || chunk.Continuation != ""
		if remaining == 0 && !l.opts.Partial { // The gaps of a partial list follow its last name.
			return nil
		}
	}
}

// streamBody is a response body that is read after the call has returned. It enforces the idle
// timeout, and closing it cancels the request.
type streamBody struct {
	io.ReadCloser
	idleTimeout time.Duration
	cancel      context.CancelFunc
	isSilent    atomic.Bool   // abortAsSilent has canceled the request
	liveness    *requestWatch // nil unless call.watchBody is set
}

// startIdleTimer cancels the request unless the returned function is called within the idle
// timeout.
func (b *streamBody) startIdleTimer() (stop func()) {
	if b.idleTimeout == 0 {
		return func() {}
	}
	t := time.AfterFunc(b.idleTimeout, b.abortAsSilent)
	return func() { t.Stop() }
}

// abortAsSilent cancels the request, whose reads then fail with ErrSilent.
func (b *streamBody) abortAsSilent() {
	b.isSilent.Store(true)
	b.cancel()
}

// classifyError replaces err with ErrSilent if abortAsSilent canceled the request.
func (b *streamBody) classifyError(err error) error {
	if err != nil && b.isSilent.Load() {
		return ErrSilent
	}
	return err
}

// Read reads from the body. Only the time spent inside Read counts towards the idle timeout, so a
// slow caller does not trigger it.
func (b *streamBody) Read(p []byte) (int, error) {
	stop := b.startIdleTimer()
	n, err := b.ReadCloser.Read(p)
	stop()
	if err != nil && b.liveness != nil && b.liveness.stop() {
		err = ErrSilent
	}
	return n, b.classifyError(err)
}

func (b *streamBody) Close() error {
	if b.liveness != nil {
		b.liveness.stop()
	}
	b.cancel()
	return b.ReadCloser.Close()
}

// boundedReader fails with errResponseTooLarge after it has read `remaining` bytes. Callers reset
// that budget before each JSON object of a stream.
type boundedReader struct {
	r         io.Reader
	remaining int64
}

// Read reads from the underlying reader, and fails with errResponseTooLarge once b.remaining bytes
// have been read. The last successful read may exceed that limit.
func (b *boundedReader) Read(p []byte) (int, error) {
	if b.remaining <= 0 {
		return 0, errResponseTooLarge
	}
	n, err := b.r.Read(p)
	b.remaining -= int64(n)
	return n, err
}

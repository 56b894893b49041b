package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"
)

// The limits of one batch request. The limits on lines and bytes are those of the server.
const (
	maxBatchLines = 1000
	maxBatchBytes = 8 << 20
	// maxWritesPerKey limits the writes to one key in a request. A key remembers only its latest 16
	// request ids, including those of other clients.
	maxWritesPerKey = 8
	// maxUpdatesPerKey is the same limit for updates, of which a key remembers the latest 256.
	maxUpdatesPerKey = 64
	// maxBatchDrainBytes limits how much is read after the last result, where only the end of the
	// body is expected.
	maxBatchDrainBytes = 1 << 10
)

// BatchKind is the kind of a [BatchOp].
type BatchKind string

// The kinds of operation that a batch can contain.
const (
	BatchGet    BatchKind = "get"
	BatchPut    BatchKind = "put"
	BatchDelete BatchKind = "delete"
	// BatchUpdate applies an operation to a value of a data type, as [Client.Apply] does. The bucket must have a Type.
	BatchUpdate BatchKind = "update"
)

// BatchOp is one operation for [Client.BatchDo].
type BatchOp struct {
	Kind BatchKind
	// Key must be valid UTF-8, because a batch is sent as JSON.
	Key string
	// Value is the value that a put stores. An update uses only its TTL and ExpireAt.
	Value Value
	// Context is the context of the read that a write follows, as in [PutOptions.Context].
	// A put or delete without a context replaces the values that the server finds. A get must not
	// have a context.
	Context string
	// RequestID identifies a write, as in [PutOptions.RequestID]. If it is empty, the client
	// generates one. A get must not have a request id.
	RequestID string
	// Update is the operation that an update applies. It must be nil for the other kinds.
	Update Operation
	// These fields make a put or a delete conditional, as in [Conditions]. If an operation has
	// any of them, the server rejects the whole batch unless the bucket type is consistent.
	IfVersion   *uint64
	IfAbsent    bool
	IfMatch     string
	IfNoneMatch string
}

func (op BatchOp) hasCallersID() bool { return op.RequestID != "" }

// BatchResult is the result of one [BatchOp].
type BatchResult struct {
	Key Key
	// RequestID is the request id of a write. Pass it in [BatchOp.RequestID] to retry the
	// operation safely.
	RequestID string
	// Object is the object that a get has read, or nil if Err is set. For a write, it has the
	// receipt. If a put left the key without siblings, Object also has the context for the next
	// write.
	Object *Object
	// Err is an error that [Client.Get], [Client.Put], [Client.Delete] or [Client.Apply] could
	// return, or the error of the whole batch if the operation has no result of its own.
	Err error
	// Typed is the result of a successful update, or of a successful get in a bucket that has a data
	// type. Otherwise it is nil. If Typed has a value, Object has the same value as JSON.
	Typed *TypedValue
}

// BatchOptions are the options of [Client.BatchDo], and apply to every operation. [Quorum.Timeout]
// limits each request, which has up to 1,000 operations.
type BatchOptions struct {
	Quorum
	// AddSibling applies to each put, as in [PutOptions.AddSibling]. Such a batch must have no gets.
	AddSibling bool
	// ReturnBody makes each put return the object, as in [PutOptions.ReturnBody], and each update
	// return the new value.
	ReturnBody bool
	// Resolve applies to each returned object, as in [GetOptions.Resolve].
	Resolve string
	// ReadLimit bounds the memory for a batch that has only gets. Once the values of its results exceed this many
	// bytes, the batch ends with [ErrReadLimit]. The first get always has a result. Zero means no limit.
	ReadLimit int
	// Scan says that the gets at the start of the batch belong to a pass over many keys, which are read only once.
	// The nodes then read those keys together and do not cache them. Sorted keys are the cheapest.
	Scan bool
	// FirstAttempt promises that no [BatchOp.RequestID] has been sent before, as in [PutOptions.FirstAttempt].
	FirstAttempt bool
}

// ErrReadLimit means that a get has no result because of [BatchOptions.ReadLimit]. Send the get again in another batch.
var ErrReadLimit = errors.New("client: the earlier results of the batch exceed its read limit")

// BatchDo executes many operations on one bucket in as few requests as possible, and returns their
// results in the same order. A batch is not a transaction, so each operation succeeds or fails
// independently. Operations on the same key run in order, and other operations may run
// concurrently.
//
// Check [BatchResult.Err] for every operation. If a response is interrupted, the client resends the
// operations that have no result yet, and their request ids prevent duplicate writes. It also sends an
// operation that has failed with 503 to the other endpoints, and resends a write whose outcome a consistent
// bucket type reports as unknown. It does neither if another operation on the same key has followed.
//
// The returned error concerns the batch as a whole. If an operation is invalid, BatchDo sends
// nothing and returns no results. If a request fails, BatchDo sends no further requests, and sets
// the same error in every result that is still missing.
func (c *Client) BatchDo(ctx context.Context, bucket Bucket, ops []BatchOp, opts BatchOptions) ([]BatchResult, error) {
	path, err := bucket.urlPath()
	if err != nil {
		return nil, err
	}
	b := &batch{c: c, bucket: bucket, path: path + "/batch", opts: opts, results: make([]BatchResult, len(ops)), lines: make([][]byte, len(ops)), ops: ops}
	if opts.ReadLimit > 0 && b.hasWrites(0, len(ops)) {
		return nil, fmt.Errorf("client: a batch with a ReadLimit must have only gets: %w", ErrBadRequest)
	}

	// One attempt number covers all lines of a request, and a caller's id rules out the number 1.
	newID := newTimedID
	if !opts.FirstAttempt && slices.ContainsFunc(ops, BatchOp.hasCallersID) {
		newID = NewRequestID
	}

	for i, op := range ops {
		r := &b.results[i]
		r.Key = bucket.Key(op.Key)
		if op.conditions() != (Conditions{}) {
			b.opts.Consistency = ConsistencyLinearizable
		}
		if op.Kind != BatchGet {
			if r.RequestID = op.RequestID; r.RequestID == "" {
				r.RequestID = newID()
			}
		}
		b.lines[i], err = op.encodeLine(r.RequestID, b.isV1())
		if err = cmp.Or(err, b.checkMeaning(&op)); err != nil {
			return nil, fmt.Errorf("client: operation %d of the batch: %w", i+1, err)
		}
	}
	for i := 0; i < len(ops) && err == nil; {
		end := b.requestEnd(i)
		if err = b.sendWithRetries(ctx, i, end); err == nil {
			b.failOver(ctx, i, end)
			b.retryUnknownWrites(ctx, i, end)
		}
		i = end
	}
	if err != nil {
		for i := range b.results {
			if r := &b.results[i]; r.Object == nil && r.Err == nil {
				r.Err = err
			}
		}
	}
	return b.results, err
}

// batch is the state of one BatchDo call. The slices ops, lines and results are parallel.
type batch struct {
	c       *Client
	bucket  Bucket
	path    string
	opts    BatchOptions
	ops     []BatchOp
	lines   [][]byte
	results []BatchResult
	avoid   []string // see call.avoid

	refusals refusals // of the operations that this batch retries

	readBytes int // the size of the values in the results
}

// isV1 reports whether the batch goes to a /v1 path, where a put without a context replaces the key's values.
func (b *batch) isV1() bool { return !b.c.usesRiakPaths && !b.opts.AddSibling }

// checkMeaning returns an error if op would mean something else in this batch than as a single call.
func (b *batch) checkMeaning(op *BatchOp) error {
	replacesCurrent := op.Kind == BatchPut && op.Context == "" && !b.opts.AddSibling && b.opts.Consistency != ConsistencyLinearizable
	switch {
	case op.Kind == BatchUpdate && b.c.impliesCounters(b.bucket.Key(op.Key)):
		return fmt.Errorf(`an update needs a bucket with a type, such as "counters", or "default" for Riak's counters: %w`, ErrBadRequest)
	case op.Kind == BatchGet && b.opts.AddSibling: // A missing key would have no context.
		return fmt.Errorf("a batch with AddSibling must have no gets: %w", ErrBadRequest)
	case replacesCurrent && !b.isV1():
		return errCannotReplace
	}
	return nil
}

// requestEnd returns the exclusive end index of the request that starts with operation i. A request
// has at least one operation.
//
// When a request is retried, the server skips the writes whose ids the key remembers, and executes
// the others. A write whose id was forgotten would run again and undo the later writes to its key,
// so the number of writes per key is limited.
func (b *batch) requestEnd(i int) int {
	bytes, end, writes := 0, i, map[string]int{}
	for end < len(b.lines) && end-i < maxBatchLines {
		bytes += len(b.lines[end]) + b.sessionFieldBytes(end)
		if bytes > maxBatchBytes && end > i {
			break
		}
		if op := &b.ops[end]; op.Kind != BatchGet {
			limit := maxWritesPerKey
			if op.Kind == BatchUpdate {
				limit = maxUpdatesPerKey
			}
			if writes[op.Key]++; writes[op.Key] > limit {
				break
			}
		}
		end++
	}
	return end
}

// sendWithRetries executes the operations in [from, end) and stores their results. If the response
// is interrupted, it puts the endpoint into a cooldown, and resends the operations that have no
// result. Only attempts that make no progress count towards Config.Retries. The error is an
// IndeterminateError if a write was sent but has no result.
func (b *batch) sendWithRetries(ctx context.Context, from, end int) error {
	for failures := 0; ; failures++ {
		isRetry := failures > 0
		next, err := b.sendOnce(ctx, from, end, isRetry)
		interrupted, ok := errors.AsType[*interruptedBatchError](err)
		switch {
		case ok:
		case isRetry:
			return b.wrapIfIndeterminate(from, end, err)
		default:
			return err
		}
		if next > from {
			from, failures = next, 0
		}
		if ctx.Err() != nil {
			interrupted.err = ctx.Err() // the caller's cancellation is not the endpoint's fault
		} else {
			interrupted.resp.pool.recordFailure(interrupted.resp.endpointIndex, time.Now())
		}
		if ctx.Err() != nil || failures >= max(b.c.cfg.Retries, 0) || sleepBackoff(ctx, failures) != nil {
			return b.wrapIfIndeterminate(from, end, fmt.Errorf("client: the batch response from %s was interrupted: %w", interrupted.resp.endpoint, interrupted.err))
		}
	}
}

// interruptedBatchError reports a batch response that ended before its last result.
type interruptedBatchError struct {
	resp *response
	err  error
}

func (e *interruptedBatchError) Error() string { return e.err.Error() }

// wrapIfIndeterminate wraps err in an IndeterminateError if the operations in [from, end) include a
// write. Those operations were sent but have no result, so they may have been executed.
func (b *batch) wrapIfIndeterminate(from, end int, err error) error {
	if _, wrapped := errors.AsType[*IndeterminateError](err); err != nil && !wrapped && b.hasWrites(from, end) {
		return &IndeterminateError{Err: err, Linearizable: b.opts.Consistency == ConsistencyLinearizable}
	}
	return err
}

func (b *batch) hasWrites(from, end int) bool {
	return slices.ContainsFunc(b.ops[from:end], func(op BatchOp) bool { return op.Kind != BatchGet })
}

// sendOnce sends the operations in [from, end) and stores their results. It returns the index of
// the first operation without a result, and an *interruptedBatchError if the response ended early.
// isRetry means that the operations were sent before.
func (b *batch) sendOnce(ctx context.Context, from, end int, isRetry bool) (next int, err error) {
	query := b.opts.queryParams()
	setResolve(query, b.opts.Resolve)
	if b.opts.ReturnBody {
		query.Set("returnbody", "true")
	}
	if b.isV1() {
		query.Set("inline_json", "false") // Only a string keeps the exact bytes of a JSON value.
	}
	body, tokens, err := b.requestBody(ctx, from, end)
	if err != nil {
		return from, err
	}
	header := http.Header{"Content-Type": {ndjson}}
	if tokens != nil {
		header.Set(headerSession, newSession)
	}
	if b.opts.Scan {
		header.Set(headerScan, "true")
	}
	switch {
	case isRetry:
		header.Set(headerAttempt, "2")
	case b.opts.FirstAttempt, !slices.ContainsFunc(b.ops[from:end], BatchOp.hasCallersID):
		header.Set(headerAttempt, "1")
	case slices.ContainsFunc(b.ops[from:end], func(op BatchOp) bool { return op.Kind == BatchUpdate && op.RequestID != "" }):
		header.Set(headerAttempt, "2")
	}
	resp, err := b.c.do(ctx, call{
		method: http.MethodPost, path: b.path, v1: b.isV1(), query: query, header: header,
		accept: ndjson, body: body, timeout: b.opts.Timeout, write: b.hasWrites(from, end), stream: true, watchBody: true,
		avoid: b.avoid, inSession: tokens != nil, routing: routing{key: b.bucket.Key(b.ops[from].Key), batch: b.ops[from:end]},
		refusals: b.refusals,
	})
	if err != nil {
		return from, err
	}
	if resp.status != http.StatusOK {
		return from, resp.statusError()
	}
	// An error from Close is irrelevant, because the body has been read or is no longer needed.
	defer func() { _ = resp.stream.Close() }()
	resp.maybeExecuted = resp.maybeExecuted || isRetry
	lines := &boundedReader{r: resp.stream}
	dec := json.NewDecoder(lines)
	for i := from; i < end; i++ {
		if b.opts.ReadLimit > 0 && b.readBytes > b.opts.ReadLimit {
			return i, ErrReadLimit
		}
		var a batchResultLine
		lines.remaining = maxResponseBytes
		if err := dec.Decode(&a); err != nil {
			return i, &interruptedBatchError{resp, err}
		}
		if a.Key == "" && (a.Status < 400 || a.Status == http.StatusNotFound) {
			return i, b.wrapIfIndeterminate(i, end, fmt.Errorf("%w: %w", ErrUnreachable, notNodeError(resp.endpoint, "a batch result without a key")))
		}
		if a.Key != "" && a.Key != b.ops[i].Key {
			return i, b.wrapIfIndeterminate(i, end, fmt.Errorf("client: %s returned a result for key %.100q, "+
				"but the next key in the batch is %.100q", resp.endpoint, a.Key, b.ops[i].Key))
		}
		tokens.record(i-from, &a)
		b.c.warn(a.Warning)
		if i == from {
			b.c.router.observe(b.bucket.Key(a.Key), a.Receipt)
		}
		a.fillResult(&b.results[i], resp, b.ops[i].Kind)
		b.results[i].Object.applyResolve(b.opts.Resolve)
		if o := b.results[i].Object; o != nil {
			for _, v := range o.Values {
				b.readBytes += len(v.Body)
			}
		}
	}
	// Read to the end of the body, so that the connection can be reused. All results have arrived,
	// so an error does not matter.
	_, _ = io.CopyN(io.Discard, resp.stream, maxBatchDrainBytes)
	return end, nil
}

package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"
)

// TypedGetOptions are the options of [Client.GetTyped].
type TypedGetOptions struct {
	Quorum
	// IncludeSketch sets [TypedValue.Sketch] if the key is a HyperLogLog sketch.
	IncludeSketch bool
}

// Never is the TTL of a value that does not expire, unless its bucket has the property ttl.
const Never time.Duration = math.MaxInt64

// ApplyOptions are the options of [Client.Apply] and [Client.Increment].
type ApplyOptions struct {
	Quorum
	// Context is the [TypedValue.Context] of a read of a set or map. The operation's removals then
	// undo only the updates that the read saw, and never fail. Without a context, a removal undoes
	// the updates that the server finds, and fails with [ErrNotPresent] if it finds none.
	Context string
	// ReturnValue makes the update return the value that includes this operation.
	ReturnValue bool
	// TTL and ExpireAt make the whole value expire, as in [Value]. An operation with neither field
	// keeps the value's expiry time, and the TTL [Never] clears it. A bucket's property ttl applies in both cases.
	TTL      time.Duration
	ExpireAt time.Time
	// RequestID identifies the operation, so that a retry is not applied twice. By default, the
	// client generates an id for each call. To continue retrying in a later call, pass the
	// [IndeterminateError.RequestID] of the failed call, or an id from [NewRequestID] that you stored
	// before the first call. Never use one id for two different operations.
	RequestID string
	// IdempotencyKey is an alternative to RequestID, as in [PutOptions.IdempotencyKey].
	IdempotencyKey string
	// FirstAttempt promises that RequestID has never been sent. Without this promise, the server
	// first reads the key from the other replicas to look for an earlier attempt, which is slower.
	FirstAttempt bool
}

// GetTyped reads the value of a key that has a data type. A key without a bucket type is in the type "counters".
// In the type "default", GetTyped reads one of Riak's counters, which any bucket can have.
//
// The error is a [*NotFoundError] if the key has no value, and matches [ErrWrongType] if the key
// has a value of another kind. That includes a key without a type for which only Riak's counter exists.
func (c *Client) GetTyped(ctx context.Context, key Key, opts TypedGetOptions) (*TypedValue, error) {
	if !c.impliesCounters(key) {
		return c.readTyped(ctx, key, opts)
	}

	key.Type = countersType
	value, err := c.readTyped(ctx, key, opts)
	if errors.Is(err, ErrNotFound) {
		return nil, cmp.Or(c.refuseRiakCounter(ctx, key, opts.Quorum), err)
	}
	return value, err
}

// readTyped sends the request of GetTyped.
func (c *Client) readTyped(ctx context.Context, key Key, opts TypedGetOptions) (*TypedValue, error) {
	path, err := key.typedPath()
	if err != nil {
		return nil, err
	}
	query := opts.forRead().queryParams()
	if opts.IncludeSketch && !key.hasDefaultType() {
		query.Set("include_sketch", "true")
	}
	resp, err := c.do(ctx, call{
		method: http.MethodGet, path: path, query: query, accept: "*/*", timeout: opts.Timeout, object: true, hedge: true,
		v1: !c.usesRiakPaths, routing: routing{key: key},
	})
	switch {
	case err != nil:
		return nil, err
	case resp.status == http.StatusOK:
		return resp.decodeTypedValue(key)
	case resp.status == http.StatusNotFound && resp.isKeyNotFound():
		return nil, resp.notFoundError(key)
	}
	return nil, resp.statusError()
}

// Increment adds an amount, which may be negative, to the counter at key. A counter that does not
// exist starts at 0. Increment is short for [Client.Apply] with a [CounterOp].
//
// A key without a bucket type is in the type "counters". Before its first increment of such a key, the client
// looks for one of Riak's counters in the type "default", and fails with [ErrWrongType] if it finds one.
func (c *Client) Increment(ctx context.Context, key Key, amount int64, opts ApplyOptions) (*TypedValue, error) {
	return c.Apply(ctx, key, CounterOp(amount), opts)
}

// Apply applies an operation to the value at key, and creates the value if necessary. The key's
// bucket type must have a data type that suits the operation, as the built-in types "counters",
// "sets", "gsets", "maps" and "hlls" do. Without a type, the operation must be an integer,
// as in [Client.Increment]. In the type "default", it changes one of Riak's counters.
//
// All attempts carry one request id, so that the operation is applied once. If the outcome is
// unknown, the error is an [*IndeterminateError], whose identifier makes it safe to call Apply
// again. That includes a missed quorum, for which the IndeterminateError wraps a [*QuorumError].
// After any other error, this call has changed nothing, or the error says that only the decoding
// of the new value failed.
func (c *Client) Apply(ctx context.Context, key Key, op Operation, opts ApplyOptions) (*TypedValue, error) {
	isImplied := c.impliesCounters(key)
	if isImplied {
		key.Type = countersType
	}

	cl, err := newUpdateCall(key, op, opts)
	if err != nil {
		return nil, err
	}
	cl.v1 = !c.usesRiakPaths

	needsInteger := isImplied || key.hasDefaultType()
	if needsInteger && !isInteger(cl.body) {
		return nil, fmt.Errorf("client: only counters need no bucket type, so the operation must be a 64-bit integer; "+
			"for other operations, use a bucket type such as sets or maps: %w", ErrBadRequest)
	}
	if isImplied {
		if err := c.checkBeforeIncrement(ctx, key, opts.Quorum); err != nil {
			return nil, err
		}
	}

	resp, err := c.do(ctx, cl)
	if err != nil {
		return nil, err
	}
	result := &TypedValue{Receipt: resp.receipt()}
	switch {
	case resp.status != http.StatusOK && resp.status != http.StatusNoContent:
		if resp.leavesUpdateUnknown() {
			return nil, cl.indeterminateError(resp.statusError())
		}
		return nil, resp.statusError()
	case opts.ReturnValue && resp.status == http.StatusOK:
		if result, err = resp.decodeTypedValue(key); err != nil {
			return nil, fmt.Errorf("%w (the operation was applied)", err)
		}
	}
	result.RequestID = cl.header.Get(headerRequestID)
	return result, nil
}

func isInteger(operation []byte) bool {
	_, err := strconv.ParseInt(string(operation), 10, 64)
	return err == nil
}

// newUpdateCall validates the arguments of Apply, and returns its request.
func newUpdateCall(key Key, op Operation, opts ApplyOptions) (call, error) {
	path, err := key.typedPath()
	if err != nil {
		return call{}, err
	}
	body, err := encodeOperation(op, opts.Context)
	if err != nil {
		return call{}, fmt.Errorf("client: %w", err)
	}
	contentType, returnParam := "application/json", "returnbody"
	if key.hasDefaultType() {
		contentType, returnParam = "text/plain", "returnvalue"
	}
	header, err := Value{ContentType: contentType, TTL: opts.TTL, ExpireAt: opts.ExpireAt}.requestHeader()
	if err != nil {
		return call{}, err
	}
	header.Set(headerAttempt, "2") // setHeader changes this to 1 if it generates the id
	if opts.FirstAttempt {
		header.Set(headerAttempt, "1")
	}
	if err := (writeID{opts.RequestID, opts.IdempotencyKey}).setHeader(header, Conditions{}); err != nil {
		return call{}, err
	}
	opts.RW = ""
	query := opts.queryParams()
	if opts.ReturnValue {
		query.Set(returnParam, "true")
	}
	return call{
		method: http.MethodPost, path: path, query: query, header: header,
		accept: "*/*", body: body, timeout: opts.Timeout, object: true, write: true, routing: routing{key: key, isUpdate: true},
	}, nil
}

// leavesUpdateUnknown reports whether an update may have been applied although r is a failure. A
// rejection speaks only for its own attempt, and a 500 or 503 can follow a write to some replicas.
func (r *response) leavesUpdateUnknown() bool {
	hadNoEffect := r.isNotReady() || r.isRefusedWrite()
	return r.maybeExecuted || r.status == http.StatusInternalServerError || r.status == http.StatusServiceUnavailable && !hadNoEffect
}

func (k Key) hasDefaultType() bool { return typePath(k.Type) == "" }

// typedPath is like urlPath for the routes of data types.
func (k Key) typedPath() (string, error) {
	if _, err := k.urlPath(); err != nil {
		return "", err
	}
	route := "/datatypes/"
	if k.hasDefaultType() {
		route = "/counters/"
	}
	return typePath(k.Type) + "/buckets/" + escapeSegment(k.Bucket) + route + escapeSegment(k.Key), nil
}

// decodeTypedValue converts a response with status 200 from the typedPath of key.
func (r *response) decodeTypedValue(key Key) (*TypedValue, error) {
	var body struct {
		Type    DataType        `json:"type"`
		Value   json.RawMessage `json:"value"`
		Context string          `json:"context"`
		Sketch  []byte          `json:"sketch"`
	}
	var err error
	if key.hasDefaultType() {
		body.Type, body.Value = TypeCounter, bytes.TrimSpace(r.body)
		if !json.Valid(body.Value) || len(bytes.Trim(body.Value, "-0123456789")) > 0 {
			err = errors.New("the body is not an integer")
		}
	} else if err = json.Unmarshal(r.body, &body); err == nil && (body.Type == "" || body.Value == nil) {
		err = errors.New("the body lacks the type or the value")
	}
	v := &TypedValue{Type: body.Type, JSON: body.Value, Context: body.Context, Sketch: body.Sketch, Receipt: r.receipt()}
	if expires := r.header.Get(headerExpires); expires != "" && err == nil {
		v.Expires, err = time.Parse(time.RFC3339Nano, expires)
	}
	if err != nil {
		return nil, fmt.Errorf("client: decode the value of %v from %s: %w", key, r.endpoint, err)
	}
	return v, nil
}

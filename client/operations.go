package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Header names of the object API, in Go's canonical form.
const (
	headerContext     = "X-Riak-Vclock"
	headerDeleted     = "X-Riak-Deleted"
	headerRequestID   = "X-Cartwheel-Request-Id"
	headerExpires     = "X-Cartwheel-Expires"
	headerScan        = "X-Cartwheel-Scan"
	headerAttempt     = "X-Cartwheel-Attempt"
	headerIdempotency = "Idempotency-Key"
	metaPrefix        = "X-Riak-Meta-"
	indexPrefix       = "X-Riak-Index-"
)

// acceptValues is the Accept header of object requests. It asks for siblings as a multipart body,
// and accepts a single value of any type.
const acceptValues = "multipart/mixed, */*;q=0.5"

// Get reads the object at key. If the key has siblings, the object has all of them, but
// identical siblings count as one value. If your merge counts or adds siblings, use [ResolveSiblings].
//
// The error is a [*NotFoundError] if the key has no value, and a [*QuorumError] if too few replicas
// responded.
func (c *Client) Get(ctx context.Context, key Key, opts GetOptions) (*Object, error) {
	obj, err := c.readObject(ctx, http.MethodGet, key, opts)
	if !opts.KeepIdentical {
		obj.applyResolve(opts.Resolve)
	}
	return obj, err
}

// Head is like [Client.Get], but does not transfer the bodies of values. Use it to get a key's
// context or to check that the key exists. If the key has siblings, even identical ones, Head sets
// [Object.Siblings] and returns no values.
//
// Errors lack the server's message, because a response to HEAD has no body. Call Get if you need
// the message.
func (c *Client) Head(ctx context.Context, key Key, opts GetOptions) (*Object, error) {
	return c.readObject(ctx, http.MethodHead, key, opts)
}

// readObject implements Get and Head.
func (c *Client) readObject(ctx context.Context, method string, key Key, opts GetOptions) (*Object, error) {
	path, err := key.urlPath()
	if err != nil {
		return nil, err
	}
	query := opts.addGuard(opts.queryParams())
	if opts.VTag != "" {
		query.Set("vtag", opts.VTag)
	}
	setResolve(query, opts.Resolve)
	var header http.Header
	if opts.Conditions != (Conditions{}) {
		header = http.Header{}
		if err := opts.setHeader(header); err != nil {
			return nil, err
		}
	}
	cl := call{
		method: method, path: path, query: query, header: header, accept: acceptValues, timeout: opts.Timeout, object: true, hedge: true,
		routing: routing{key: key},
	}
	resp, err := c.do(ctx, cl)
	if err == nil && resp.mayBeCut && method == http.MethodGet {
		query.Set("format", "json") // Unlike a raw value, a JSON document shows whether it is complete.
		if resp, err = c.do(ctx, cl); err == nil && resp.status == http.StatusOK {
			return resp.decodeDocument(key)
		}
	}
	if err != nil {
		return nil, err
	}
	return resp.decodeObject(method, key)
}

// Put stores a value at key, and replaces the values that opts.Context covers. Without a context,
// the value normally becomes a sibling of any existing values, unless opts.Replace is set.
//
// The returned object has only the receipt and the version, unless opts.ReturnBody is set. The value
// may have been stored after an [*IndeterminateError], and after a [*QuorumError] without NotApplied.
func (c *Client) Put(ctx context.Context, key Key, value Value, opts PutOptions) (*Object, error) {
	path, err := key.urlPath()
	if err != nil {
		return nil, err
	}
	resp, err := c.writeValue(ctx, http.MethodPut, path, key, value, opts)
	if err != nil {
		return nil, err
	}
	if resp.status == http.StatusNoContent && !opts.ReturnBody {
		return &Object{Version: resp.version(), Receipt: resp.receipt()}, nil
	}
	obj, err := resp.decodeObject(http.MethodPut, key)
	obj.applyResolve(opts.Resolve)
	return obj, err
}

// Create stores a value under a new key that the server generates. It returns that key, and
// otherwise behaves like [Client.Put]. Retries do not create additional keys.
func (c *Client) Create(ctx context.Context, bucket Bucket, value Value, opts PutOptions) (Key, *Object, error) {
	path, err := bucket.urlPath()
	if err != nil {
		return Key{}, nil, err
	}
	if opts.IdempotencyKey == "" { // with an idempotency key, a retry returns the key of the first attempt
		opts.IdempotencyKey, opts.RequestID = cmp.Or(opts.RequestID, NewRequestID()), ""
	}
	resp, err := c.writeValue(ctx, http.MethodPost, path+"/keys", Key{}, value, opts)
	if err != nil {
		return Key{}, nil, err
	}
	if resp.status != http.StatusCreated {
		return Key{}, nil, resp.statusError()
	}
	location := resp.header.Get("Location")
	name, err := url.PathUnescape(location[strings.LastIndexByte(location, '/')+1:])
	if err != nil || name == "" {
		return Key{}, nil, fmt.Errorf("client: %s stored the value, but the Location header %q does not contain a key", resp.endpoint, location)
	}
	key := bucket.Key(name)
	if !opts.ReturnBody {
		return key, &Object{Version: resp.version(), Receipt: resp.receipt()}, nil
	}
	obj, err := resp.decodeObject(http.MethodPost, key)
	return key, obj, err
}

// writeValue sends the request of a Put or Create, and returns the response whatever its status.
// key is the zero value for a Create.
func (c *Client) writeValue(ctx context.Context, method, path string, key Key, value Value, opts PutOptions) (*response, error) {
	header, err := value.requestHeader()
	if err != nil {
		return nil, err
	}
	id := writeID{opts.RequestID, opts.IdempotencyKey}
	if err := setWriteHeaders(header, opts.Context, id, opts.Conditions); err != nil {
		return nil, err
	}
	if opts.FirstAttempt {
		header.Set(headerAttempt, "1")
	}
	query := opts.addWriteGuard(opts.queryParams())
	v1 := method == http.MethodPut && opts.Replace && opts.Context == "" // With a context, both paths have the same meaning.
	if v1 && opts.ReturnBody {
		return nil, fmt.Errorf("client: Replace cannot be combined with ReturnBody; read the key after the put: %w", ErrBadRequest)
	}
	if opts.ReturnBody {
		query.Set("returnbody", "true")
		setResolve(query, opts.Resolve)
	}
	body := value.Body
	if body == nil {
		body = []byte{} // a nil body would mean that the request has no body
	}
	return c.do(ctx, call{
		method: method, path: path, v1: v1, query: query, header: header,
		accept: acceptValues, body: body, timeout: opts.Timeout, object: true, write: true, routing: routing{key: key},
	})
}

// Delete deletes the object at key by writing a tombstone. The options determine which values it
// deletes:
//   - With opts.Context, Delete replaces the values that the context covers, whether or not the key
//     still has them.
//   - Without a context, the client first reads the key, and then deletes the values that it found.
//     That read needs a majority of the owners, unless opts asks for one replica or sets PR.
//     If the key has no value, the error is a [*NotFoundError].
//   - Without a context but with a RequestID or IdempotencyKey, the call may be a retry of an
//     earlier call. The server then reads the key, and deletes nothing if the key remembers that
//     identifier.
//
// In a bucket that keeps siblings, a value that is written after the read survives, however many
// attempts the delete takes. If a response is lost and the retry finds the key deleted, Delete
// succeeds.
//
// A counter or a sketch cannot always separate the total that a context covers from later updates.
// The delete then changes nothing, and its error matches [ErrContextTooOld].
//
// In a consistent bucket type, a context is a condition, and a delete without a context or a condition
// deletes whichever value the key has.
func (c *Client) Delete(ctx context.Context, key Key, opts DeleteOptions) (Receipt, error) {
	path, err := key.urlPath()
	if err != nil {
		return Receipt{}, err
	}
	id := writeID{opts.RequestID, opts.IdempotencyKey}
	if opts.Context == "" && id == (writeID{}) && opts.Conditions == (Conditions{}) && opts.Consistency != ConsistencyLinearizable {
		opts.Context, err = c.readContext(ctx, key, opts.Quorum)
		if missing, ok := errors.AsType[*NotFoundError](err); ok {
			return missing.Receipt, err
		}
		if err != nil {
			return Receipt{}, err
		}
	}
	header := http.Header{}
	if err := setWriteHeaders(header, opts.Context, id, opts.Conditions); err != nil {
		return Receipt{}, err
	}
	if opts.FirstAttempt {
		header.Set(headerAttempt, "1")
	}
	resp, err := c.do(ctx, call{
		method: http.MethodDelete, path: path, query: opts.addWriteGuard(opts.queryParams()), header: header,
		accept: "*/*", timeout: opts.Timeout, object: true, write: true, routing: routing{key: key},
	})
	if err != nil {
		return Receipt{}, err
	}
	switch {
	case resp.status == http.StatusNoContent:
		return resp.receipt(), nil
	case resp.status == http.StatusNotFound && resp.maybeExecuted && resp.header.Get(headerDeleted) == "true":
		return resp.receipt(), nil
	case resp.status == http.StatusNotFound && resp.isKeyNotFound():
		return resp.receipt(), resp.notFoundError(key)
	}
	return resp.receipt(), resp.statusError()
}

// readContext reads the current context of a key for a Delete. It sends a HEAD, and repeats a
// failed HEAD as a GET to obtain the server's error message.
func (c *Client) readContext(ctx context.Context, key Key, q Quorum) (string, error) {
	if q.R == "" && q.W == "" {
		q.R = q.RW // the server applies RW to the read of a DELETE in the same way
	}

	// Fallback nodes lack the values that the owners have acknowledged, so those values would survive the delete.
	asksForOneReplica := q.R == "1" || q.R == "one" || q.Consistency == ConsistencyEventual
	if isDefault(q.PR) && !asksForOneReplica {
		q.PR = "quorum"
	}

	read := GetOptions{Quorum: q.forRead()}
	obj, err := c.Head(ctx, key, read)
	if needsErrorMessage(err) { // a GET either succeeds or returns the error with its message
		obj, err = c.Get(ctx, key, read)
	}
	if err != nil || obj.Version != 0 { // In a consistent type, the context would make the delete conditional.
		return "", err
	}
	if len(obj.Values) == 1 && obj.Values[0].ContentType == sketchContentType {
		return "", nil // With a context, one concurrent update would make the delete fail.
	}
	return obj.Context, nil
}

// sketchContentType is the content type with which a plain read shows a HyperLogLog sketch.
const sketchContentType = "application/riak_hll"

// needsErrorMessage reports whether a failed HEAD should be repeated as a GET to obtain the
// server's error message. A timeout or a refusal is not repeated, because the caller would wait twice.
func needsErrorMessage(err error) bool {
	if quorumErr, ok := errors.AsType[*QuorumError](err); ok {
		return !quorumErr.timedOut() && !quorumErr.Is(ErrOverloaded)
	}
	_, ok := errors.AsType[*StatusError](err)
	return ok
}

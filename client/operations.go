package client

import (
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

// GetValue returns the value at key.
//
// The error is a [*NotFoundError] if the key has no value, a [*SiblingsError] if concurrent writes have
// left several different values, and a [*QuorumError] if too few replicas responded.
func (c *Client) GetValue(ctx context.Context, key Key, opts GetOptions) (Value, error) {
	obj, err := c.Get(ctx, key, opts)
	if err != nil {
		return Value{}, err
	}

	live := obj.liveValues()
	switch len(live) {
	case 0:
		return Value{}, &NotFoundError{Key: key, Deleted: true, Context: obj.Context, Receipt: obj.Receipt}
	case 1:
		return live[0], nil
	}
	return Value{}, &SiblingsError{Key: key, Object: obj}
}

// Get is like [Client.GetValue], but returns the whole object with its context. If the key has siblings, the object has
// all of them, but identical siblings count as one value. If your merge counts or adds siblings, use [ResolveSiblings].
func (c *Client) Get(ctx context.Context, key Key, opts GetOptions) (*Object, error) {
	obj, err := c.readObject(ctx, http.MethodGet, key, opts)
	if errors.Is(err, errInexactSiblings) {
		obj, err = c.RiakAPI().readObject(ctx, http.MethodGet, key, opts)
	}

	obj.applyResolve(opts.Resolve)
	return obj, err
}

// Head is like [Client.Get], but does not transfer the bodies of values. Use it to get a key's
// context or to check that the key exists. If the key has siblings, Head sets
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
	query := opts.addGuard(opts.forRead().queryParams())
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
		v1: !c.usesRiakPaths, routing: routing{key: key},
	}
	resp, err := c.do(ctx, cl)
	if err == nil && resp.mayBeCut && method == http.MethodGet {
		query.Set("format", "json") // Unlike a raw value, a JSON document shows whether it is complete.
		query.Set("inline_json", "false")
		if resp, err = c.do(ctx, cl); err == nil && resp.status == http.StatusOK {
			return resp.decodeDocument(key)
		}
	}
	if err != nil {
		return nil, err
	}
	return resp.decodeObject(method, key)
}

// Put stores a value at key, and replaces the key's current values. With opts.Context, it replaces only
// the values that the read with that context has seen. If most of the key's owners are down, a put without a
// context cannot tell which values to replace, so it adds a sibling and causes a warning.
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
	obj, err := c.decodeWritten(ctx, resp, key, opts)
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
	if opts.IdempotencyKey == "" && opts.RequestID == "" {
		opts.RequestID = newTimedID()
		opts.FirstAttempt = true
	}
	if opts.IdempotencyKey == "" { // with an idempotency key, a retry returns the key of the first attempt
		opts.IdempotencyKey, opts.RequestID = opts.RequestID, ""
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
	obj, err := c.decodeWritten(ctx, resp, key, opts)
	return key, obj, err
}

// decodeWritten converts the response to a write with ReturnBody, or to any write that has failed.
func (c *Client) decodeWritten(ctx context.Context, resp *response, key Key, opts PutOptions) (*Object, error) {
	obj, err := resp.decodeObject(http.MethodPut, key)
	if !errors.Is(err, errInexactSiblings) {
		return obj, err
	}

	obj, err = c.RiakAPI().Get(ctx, key, GetOptions{Quorum: opts.Quorum, Resolve: opts.Resolve})
	if err != nil { // The cause is not wrapped, because it does not describe the write.
		return nil, fmt.Errorf("client: the value was stored at %v, but its siblings could not be read: %v", key, err)
	}
	obj.Receipt = resp.receipt()
	return obj, nil
}

var errCannotReplace = fmt.Errorf("client: on Riak's paths, a put needs a context or AddSibling: %w", ErrBadRequest)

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

	v1 := !c.usesRiakPaths && !opts.AddSibling
	replacesCurrent := method == http.MethodPut && opts.Context == "" && !opts.AddSibling
	isOnConsistentType := opts.Conditions != (Conditions{}) || opts.Consistency == ConsistencyLinearizable
	if replacesCurrent && !v1 && !isOnConsistentType {
		return nil, errCannotReplace
	}
	if v1 && value.isUnset() {
		header.Del("Content-Type")
	}
	if !replacesCurrent && header.Get(headerIdempotency) == "" {
		opts.Quorum = opts.withoutRead()
	}

	opts.RW = ""
	query := opts.addWriteGuard(opts.queryParams())
	if opts.ReturnBody {
		query.Set("returnbody", "true")
		setResolve(query, opts.Resolve)
	}
	body := value.Body
	if body == nil {
		body = []byte{} // a nil body would mean that the request has no body
	}

	isPut := method == http.MethodPut
	if v1 {
		method = http.MethodPost // By default, nginx repeats a PUT at another node, and hides that from the client.
	}
	return c.do(ctx, call{
		method: method, isPut: isPut, path: path, v1: v1, query: query, header: header,
		accept: acceptValues, body: body, timeout: opts.Timeout, object: true, write: true, routing: routing{key: key},
	})
}

// Delete deletes the object at key by writing a tombstone. With opts.Context, it deletes the values that the
// context covers. Otherwise the node reads the key and deletes the values that it finds, and the error is a
// [*NotFoundError] if there are none. That read needs a majority of the owners, unless opts asks for one replica.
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
	receipt, err := c.sendDelete(ctx, key, opts)

	// A node reads a majority in order to recognize a repeated delete. A delete with a context is safe to repeat anyway.
	isNew := opts.FirstAttempt || opts.RequestID == "" && opts.IdempotencyKey == ""
	_, mayBeApplied := errors.AsType[*IndeterminateError](err) // A newly read context could then cover later writes.
	if !isNew || mayBeApplied || opts.Context != "" || !opts.asksForOneReplica() || !missedReadQuorum(err) {
		return receipt, err
	}

	read := GetOptions{Quorum: opts.Quorum}
	read.R = "1"
	obj, readErr := c.Head(ctx, key, read)
	if missing, isMissing := errors.AsType[*NotFoundError](readErr); isMissing {
		return missing.Receipt, readErr
	}
	if readErr != nil {
		return receipt, err
	}

	opts.Context = obj.Context
	return c.sendDelete(ctx, key, opts)
}

// missedReadQuorum reports whether a read, or the read before a write, has reached some replicas but too few.
func missedReadQuorum(err error) bool {
	missed, ok := errors.AsType[*QuorumError](err)
	return ok && missed.Got > 0 && (missed.Requirement == "R" || missed.Requirement == "PR")
}

// sendDelete sends the request of a Delete.
func (c *Client) sendDelete(ctx context.Context, key Key, opts DeleteOptions) (Receipt, error) {
	path, err := key.urlPath()
	if err != nil {
		return Receipt{}, err
	}
	if opts.R != "" || opts.W != "" {
		opts.RW = ""
	}

	id := writeID{opts.RequestID, opts.IdempotencyKey}
	header := http.Header{}
	if err := setWriteHeaders(header, opts.Context, id, opts.Conditions); err != nil {
		return Receipt{}, err
	}
	if opts.FirstAttempt {
		header.Set(headerAttempt, "1")
	}
	cl := call{
		method: http.MethodDelete, path: path, v1: !c.usesRiakPaths, query: opts.addWriteGuard(opts.queryParams()), header: header,
		accept: "*/*", timeout: opts.Timeout, object: true, write: true, routing: routing{key: key},
	}
	resp, err := c.do(ctx, cl)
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
	case resp.followsLost && missedReadQuorum(resp.statusError()):
		return resp.receipt(), cl.indeterminateError(resp.statusError())
	}
	return resp.receipt(), resp.statusError()
}

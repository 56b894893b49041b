package clustertest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

const warningHeader = "X-Cartwheel-Warning"

// errNoPromise means that a request has missed a quorum, and has said so by a 503 or a warning.
var errNoPromise = errors.New("the request has missed its quorum")

// trial is one write and one read of a key that no other trial uses.
type trial struct {
	choice
	fault          *singleFault // lasts during the write and the read, or is nil
	isStrict       bool
	hasFailedNode  bool // during the read
	key            ring.Key
	writer, reader *nodetest.Node

	context, etag, cursor string // from before the write

	at   *nodetest.Node // the node that receives the next request
	seen state
	err  error // the first failure, after which the trial sends no requests
}

func (x *trial) bucketPath() string { return "/types/" + x.key.Type + "/buckets/" + x.key.Bucket }
func (x *trial) keyPath() string    { return x.bucketPath() + "/keys/" + x.key.Key }

func (x *trial) typedPath() string {
	if x.write.family == legacy {
		return "/buckets/" + x.key.Bucket + "/counters/" + x.key.Key
	}
	return x.bucketPath() + "/datatypes/" + x.key.Key
}

func (x *trial) clientBucket() client.Bucket {
	return client.Bucket{Type: x.key.Type, Name: x.key.Bucket}
}

// prepare stores the old value on all owners.
func (x *trial) prepare() {
	x.at = x.writer
	if family := x.write.family; x.write.before == oldValue {
		method, path := "POST", x.typedPath()
		if slices.Contains(plainFamilies, family) {
			method, path = "PUT", x.keyPath()
		}
		x.request(method, path+"?pw=all", family.first)

		stored := x.request("GET", x.keyPath(), "")
		x.context = stored.Header.Get("X-Riak-Vclock")
		x.etag = stored.Header.Get("ETag")
	}

	if x.err != nil {
		x.at.Env.T.Errorf("%v: prepare the key: %v", x, x.err)
	}
}

// takeCursor notes the position of the feed before the write, if the read needs that position.
func (x *trial) takeCursor() {
	if !x.read.needsCursor() || x.cursor != "" {
		return
	}

	feed := x.request("GET", x.bucketPath()+"/changes?follow=false&prefix="+x.key.Key, "")
	if x.err == nil {
		x.cursor = nodetest.LastCursor(x.at.Env.T, feed.Body)
	}
}

func (x *trial) runWrite() {
	x.at = x.writer
	x.write.run(x)
}

func (x *trial) runRead() {
	x.at = x.reader
	x.seen = x.read.run(x)
}

func (x *trial) fail(err error) { x.err = cmp.Or(x.err, err) }

// request sends a request, and fails the trial unless the response is a result for the key.
func (x *trial) request(method, path, body string, headers ...string) nodetest.Response {
	if x.err != nil {
		return nodetest.Response{}
	}

	resp, err := x.at.Request(method, path, body, nodetest.WithHeaders(nodetest.AsJSON, headers...)...)
	x.fail(err)
	x.noteWarning(resp.Header.Get(warningHeader) + resp.Body)
	x.checkVotes(method, resp)

	results := []int{200, 204, 300, 304, 404, 409, 412}
	hasFailedLine := strings.Contains(resp.Body, `"status":503`) || resp.Status == http.StatusOK && strings.Contains(resp.Body, "unsatisfied")
	switch {
	case resp.Status == http.StatusServiceUnavailable, hasFailedLine:
		x.fail(fmt.Errorf("%s %s: %w: %v", method, path, errNoPromise, resp))
	case !slices.Contains(results, resp.Status):
		x.fail(fmt.Errorf("%s %s: %v", method, path, resp))
	}
	return resp
}

func (x *trial) noteWarning(text string) {
	for _, phrase := range []string{"missed its quorum", "fewer owners", "too few owners"} {
		if strings.Contains(strings.ToLower(text), phrase) {
			x.fail(fmt.Errorf("%w: %s", errNoPromise, text))
		}
	}
}

// send is like request, and adds the quorums if they belong on the request. letters names those that apply.
func (x *trial) send(method, path, letters, body string, headers ...string) nodetest.Response {
	if x.source == onRequest {
		separator := "?"
		if strings.Contains(path, "?") {
			separator = "&"
		}

		path += separator + "sloppy_quorum=" + strconv.FormatBool(!x.isStrict)
		for _, letter := range letters {
			path += fmt.Sprintf("&%c=%d", letter, map[rune]int{'r': x.r, 'w': x.w}[letter])
		}
	}
	return x.request(method, path, body, headers...)
}

// acknowledge is like send for a write that must succeed.
func (x *trial) acknowledge(method, path, letters, body string, headers ...string) {
	if resp := x.send(method, path, letters, body, headers...); resp.Status != http.StatusNoContent {
		x.fail(fmt.Errorf("%s %s: %v", method, path, resp))
	}
}

// batch sends a batch with one line for the key, which has the given further fields.
func (x *trial) batch(fields string) string {
	line := fmt.Sprintf(`{"key":%q,%s}`, x.key.Key, fields)
	return x.send("POST", "/v1"+x.bucketPath()+"/batch", "rw", line, nodetest.AsBatch...).Body
}

func (x *trial) wantText(body, text string) {
	if !strings.Contains(body, text) {
		x.fail(fmt.Errorf("the response %q lacks %s", body, text))
	}
}

// withClient runs a call of the Go client.
func (x *trial) withClient(call func(*client.Client, client.Quorum) error) {
	c, err := client.New(client.Config{HTTPClient: x.at.Env.HTTP, Endpoints: []string{x.at.Self().HTTP}, OnWarning: x.noteWarning, Retries: -1})
	if err != nil {
		x.fail(err)
		return
	}
	defer c.Close()

	var q client.Quorum
	if x.source == onRequest {
		q = client.Quorum{R: strconv.Itoa(x.r), W: strconv.Itoa(x.w), SloppyQuorum: strconv.FormatBool(!x.isStrict)}
	}

	err = call(c, q)
	if errors.As(err, new(*client.QuorumError)) || errors.As(err, new(*client.ListError)) {
		err = fmt.Errorf("%w: %w", errNoPromise, err)
	}
	x.fail(err)
}

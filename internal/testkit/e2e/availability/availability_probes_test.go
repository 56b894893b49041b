package availability

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"cartwheel/internal/testkit/e2e"
)

// probe is one kind of request that a row of the availability table stands for.
type probe struct {
	bucketType string // "" means the default type
	stored     string // the value or operation that all owners get before the outage, or "" for a missing key
	isKeyless  bool   // the request covers a bucket or the cluster, so one target is enough
	isOnlyV1   bool   // the request has another meaning without /v1
	isOnlyRiak bool   // /v1 refuses the request
	send       func(probeTarget) error
}

// prefixes returns the path prefixes with which the probe is sent.
func (p probe) prefixes() []string {
	switch {
	case p.isKeyless, p.isOnlyRiak:
		return []string{""}
	case p.isOnlyV1:
		return []string{"/v1"}
	}
	return []string{"", "/v1"}
}

const (
	probeValue     = `{"item":"tea"}`
	probeIncrement = `{"increment":1}`
	probeSetAdd    = `{"add":"tea"}`
	probeMapUpdate = `{"update":{"tea_counter":1}}`
)

var availabilityProbes = map[string][]probe{
	"Write a value": {{stored: probeValue, send: putProbe("")}},
	"Add to a counter, set or map": {
		{bucketType: "counters", stored: probeIncrement, send: updateProbe(probeIncrement)},
		{bucketType: "sets", stored: probeSetAdd, send: updateProbe(probeSetAdd)},
		{bucketType: "maps", send: updateProbe(probeMapUpdate)},
	},
	"Retry a write": {{stored: probeValue, send: probeTarget.retryPut}, {send: probeTarget.retryPut}},
	"Write with a random id or an `Idempotency-Key`": {
		{isOnlyV1: true, stored: probeValue, send: probeTarget.putWithIdempotencyKey},
		{isOnlyV1: true, send: probeTarget.putWithIdempotencyKey},
		{stored: probeValue, send: probeTarget.putWithIdempotencyKeyAndContext},
	},
	"Read a value, counter, set or map": {
		{stored: probeValue, send: getProbe("/keys/KEY", probeValue)},
		{bucketType: "counters", stored: probeIncrement, send: getProbe("/datatypes/KEY", `"value":`)},
		{bucketType: "sets", stored: probeSetAdd, send: getProbe("/datatypes/KEY", "tea")},
		{bucketType: "maps", stored: probeMapUpdate, send: getProbe("/datatypes/KEY", "tea")},
	},
	"Learn that a key is missing (404)":                     {{send: probeTarget.getMissing}},
	"Write with `If-None-Match: *` on a path without `/v1`": {{isOnlyRiak: true, send: probeTarget.putIfAbsent}},
	"Delete without a context":                              {{stored: probeValue, send: probeTarget.deleteKey}},
	"Read at the level `eventual` or `session`": {
		{stored: probeValue, send: getProbe("/keys/KEY?consistency=eventual", probeValue)},
		{stored: probeValue, send: probeTarget.getInSession},
	},
	"Read or write at the level `quorum`": {
		{stored: probeValue, send: getProbe("/keys/KEY?consistency=quorum", probeValue)},
		{send: putProbe("?consistency=quorum")},
	},
	"Read or write a linearizable key": {
		{bucketType: "consistent", stored: probeValue, send: getProbe("/keys/KEY", probeValue)},
		{bucketType: "consistent", send: putProbe("")},
	},
	"List keys":                          {{isKeyless: true, stored: probeValue, send: getProbe("/keys?keys=true", `"KEY"`)}},
	"Query an index":                     {{isKeyless: true, stored: probeValue, send: getProbe("/index/item_bin/tea", `"KEY"`)}},
	"Query an index with `partial=true`": {{isKeyless: true, stored: probeValue, send: getProbe("/index/item_bin/tea?partial=true", `"KEY"`)}},
	"Follow a change feed":               {{isKeyless: true, send: probeTarget.followFeed}},
	"Make a complete backup":             {{isKeyless: true, send: probeTarget.backUp}},
	"Change a bucket's `ttl` or quorums": {{isKeyless: true, send: probeTarget.setProperties}},
}

// getProbe reads a path below the bucket, and expects a text in the response. In both, KEY stands for the target's key.
func getProbe(path, text string) func(probeTarget) error {
	return func(k probeTarget) error { return k.get(path, text, nil) }
}

func putProbe(query string) func(probeTarget) error {
	return func(k probeTarget) error {
		_, err := k.request(http.MethodPut, "/keys/KEY"+query, probeValue, nil, http.StatusNoContent)
		return err
	}
}

func updateProbe(operation string) func(probeTarget) error {
	return func(k probeTarget) error {
		_, err := k.request(http.MethodPost, "/datatypes/KEY", operation, nil, http.StatusNoContent)
		return err
	}
}

// probeTarget is a key that only one probe uses, in one outage.
type probeTarget struct {
	nodeURL, bucketPath, key string
	owners                   int    // how many of the key's owners are reachable in the outage
	session                  string // the token of the write before the outage
	context                  string // the context of that write
}

var errUnavailable = errors.New("unavailable")

// request returns errUnavailable for a 503, and another error for any other status that is not wanted.
func (k probeTarget) request(method, path, body string, header http.Header, want ...int) (e2e.Response, error) {
	url := k.nodeURL + k.bucketPath + strings.ReplaceAll(path, "KEY", k.key)
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return e2e.Response{}, err
	}
	if header != nil {
		req.Header = header
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := lab.HTTP.Do(req)
	if err != nil {
		return e2e.Response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return e2e.Response{}, err
	case resp.StatusCode == http.StatusServiceUnavailable:
		return e2e.Response{}, fmt.Errorf("%s %s: %w: %s", method, url, errUnavailable, text)
	case !slices.Contains(want, resp.StatusCode):
		return e2e.Response{}, fmt.Errorf("%s %s returned %d, want %v: %s", method, url, resp.StatusCode, want, text)
	}
	return e2e.Response{Status: resp.StatusCode, Header: resp.Header, Body: string(text)}, nil
}

func (k probeTarget) get(path, text string, header http.Header) error {
	text = strings.ReplaceAll(text, "KEY", k.key)
	resp, err := k.request(http.MethodGet, path, "", header, http.StatusOK)
	if err == nil && !strings.Contains(resp.Body, text) {
		return fmt.Errorf("the response lacks %s: %s", text, resp.Body)
	}
	return err
}

func (k probeTarget) getInSession() error {
	if k.session == "" {
		return errors.New("the write returned no session token")
	}
	return k.get("/keys/KEY?consistency=session", probeValue, http.Header{"X-Cartwheel-Session": {k.session}})
}

func (k probeTarget) getMissing() error {
	_, err := k.request(http.MethodGet, "/keys/KEY", "", nil, http.StatusNotFound)
	return err
}

// retryPut sends the second attempt of a write whose first attempt never arrived.
func (k probeTarget) retryPut() error {
	_, err := k.request(http.MethodPut, "/keys/KEY", probeValue, attemptHeader(newRequestID(), 2), http.StatusNoContent)
	return err
}

func (k probeTarget) putWithIdempotencyKey() error {
	header := http.Header{"Idempotency-Key": {newRequestID()}}
	_, err := k.request(http.MethodPut, "/keys/KEY", probeValue, header, http.StatusNoContent)
	return err
}

func (k probeTarget) putWithIdempotencyKeyAndContext() error {
	if k.context == "" {
		return errors.New("the write returned no context")
	}

	header := http.Header{"Idempotency-Key": {newRequestID()}, "X-Riak-Vclock": {k.context}}
	_, err := k.request(http.MethodPut, "/keys/KEY", probeValue, header, http.StatusNoContent)
	return err
}

// putIfAbsent also accepts 412, because an earlier call may have stored the value and still returned 503.
func (k probeTarget) putIfAbsent() error {
	condition := http.Header{"If-None-Match": {"*"}}
	_, err := k.request(http.MethodPut, "/keys/KEY", probeValue, condition, http.StatusNoContent, http.StatusPreconditionFailed)
	return err
}

// deleteKey also accepts 404, because an earlier call may have deleted the key and still returned 503.
func (k probeTarget) deleteKey() error {
	_, err := k.request(http.MethodDelete, "/keys/KEY", "", nil, http.StatusNoContent, http.StatusNotFound)
	return err
}

// setProperties changes a separate bucket, so that it does not affect the other probes.
func (k probeTarget) setProperties() error {
	k.bucketPath = "/buckets/" + k.key
	if _, err := k.request(http.MethodPut, "/props", `{"props":{"ttl":"1h","r":1}}`, nil, http.StatusNoContent); err != nil {
		return err
	}
	return k.get("/props", `"r":1`, nil)
}

func (k probeTarget) backUp() error {
	const partitions = 256
	k.bucketPath = ""
	for p := range partitions {
		if _, err := k.request(http.MethodGet, fmt.Sprint("/backup?partition=", p), "", nil, http.StatusOK); err != nil {
			return err
		}
	}
	return nil
}

// followFeed opens the feed, writes the key once the feed has caught up, and waits for the key's event.
func (k probeTarget) followFeed() error {
	resp, err := lab.HTTP.Get(k.nodeURL + k.bucketPath + "/changes?prefix=" + k.key)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		switch line := lines.Text(); {
		case resp.StatusCode == http.StatusServiceUnavailable, strings.Contains(line, `"waiting":`), strings.Contains(line, `"status":503`):
			return fmt.Errorf("%w: %s", errUnavailable, line)
		case strings.Contains(line, `"error":`):
			return fmt.Errorf("the feed has failed: %s", line)
		case strings.Contains(line, `"key":"`+k.key+`"`):
			return nil
		case strings.Contains(line, `"caught_up":true`):
			if err := putProbe("")(k); err != nil {
				return err
			}
		}
	}
	return cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
}

func newRequestID() string { return fmt.Sprintf("%x", rand.Text()[:16]) }

func attemptHeader(id string, attempt int) http.Header {
	return http.Header{"X-Cartwheel-Request-Id": {id}, "X-Cartwheel-Attempt": {fmt.Sprint(attempt)}}
}

package batch_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi/internal/batch"
	"cartwheel/httpapi/internal/render"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// sendBatch sends a batch, requires status 200, and returns the results.
func sendBatch(t testing.TB, h http.Handler, path string, lines ...string) []render.Result {
	t.Helper()
	r := Do(h, "POST", path, strings.Join(lines, "\n"), "Content-Type", "application/x-ndjson")
	body := ReadText(t, r)
	if r.StatusCode != 200 || r.Header.Get("Content-Type") != "application/x-ndjson" {
		t.Fatalf("got %d %v %q", r.StatusCode, r.Header, body)
	}
	var answers []render.Result
	for line := range strings.Lines(body) {
		var b render.Result
		if err := json.Unmarshal([]byte(line), &b); err != nil || !strings.HasSuffix(line, "\n") {
			t.Fatalf("line %q: %v", line, err)
		}
		answers = append(answers, b)
	}
	return answers
}

// summarizeResult formats a result as "status key values ! error", for comparison in tables.
func summarizeResult(b render.Result) string {
	s := fmt.Sprint(b.Status, " ", b.Key)
	if b.Status == 200 {
		b.Siblings = []render.ResultValue{b.ResultValue}
	}
	for _, v := range b.Siblings {
		if v.Value != nil {
			s += " " + *v.Value
		} else {
			s += " base64:" + base64.StdEncoding.EncodeToString(v.Base64)
		}
	}
	if b.Error != "" {
		s += " ! " + b.Error
	}
	return s
}

func wantBatch(t testing.TB, got []render.Result, want ...string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d responses to %d lines", len(got), len(want))
	}
	for i := range want {
		if b := summarizeResult(got[i]); b != want[i] {
			t.Errorf("line %d: got %q, want %q", i+1, b, want[i])
		}
	}
}

func TestBatch(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	got := sendBatch(t, a, BatchPath,
		`{"op":"put","key":"a","value":"1"}`,
		`{"op":"get","key":"a"}`,
		"", "  \r",
		`{"op":"get","key":"none"}`,
		`{"op":"put","key":"a","value":"2"}`,
		`{"op":"get","key":"a"}`,
		`{"op":"delete","key":"a"}`,
		`{"op":"get","key":"a"}`,
		`{"op":"delete","key":"a"}`,
		`{"op":"put","key":"raw","base64":"/wA="}`,
		`{"op":"get","key":"raw"}`,
		`{"op":"put","key":"ü/<&>","value":""}`,
		`{"op":"get","key":"\u00fc/<&>"}`)
	wantBatch(t, got, "204 a", "200 a 1", "404 none ! not found", "204 a", "300 a 1 2", "204 a",
		"404 a ! not found", "404 a ! not found", "204 raw", "200 raw base64:/wA=", "204 ü/<&>", "200 ü/<&> ")
	for i, b := range got {
		if !strings.HasPrefix(b.Receipt, "replicas=2 ") {
			t.Errorf("line %d: receipt %q", i+1, b.Receipt)
		}
	}
	if got[2].Deleted || !got[6].Deleted || got[6].Context == "" {
		t.Error("missing and deleted look alike")
	}
	// Single requests see the writes of a batch, and vice versa.
	WantResponse(t, Do(a, "GET", "/buckets/b/keys/%C3%BC%2F%3C&%3E", ""), 200, "")
	Put(t, a, KeyPath, "single")
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"get","key":"k"}`), "200 k single")
	if got := sendBatch(t, a, BatchPath); got != nil {
		t.Errorf("an empty batch returns %v", got)
	}
}

func TestBatchPreservesValueAndMetadata(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	line := `{"op":"put","key":"k","value":"<b>","content_type":"text/html; charset=utf-8; x=y","content_encoding":"x-none",` +
		`"link":"</buckets/b/keys/j>; riaktag=\"t\"","meta":{"Color":"blue, green"},"indexes":{"age_int":9007199254740993,"tag_bin":["a","b"]}}`
	wantBatch(t, sendBatch(t, a, BatchPath, line), "204 k")
	r := WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "<b>")
	for name, v := range map[string]string{"Content-Type": "text/html; charset=utf-8", "Content-Encoding": "x-none", "x-riak-meta-color": "blue, green",
		"x-riak-index-age_int": "9007199254740993", "x-riak-index-tag_bin": "a, b", "Link": `</buckets/b>; rel="up", </buckets/b/keys/j>; riaktag="t"`} {
		if got := strings.Join(HeaderOf(r, name), "|"); got != v {
			t.Errorf("%s: %q, want %q", name, got, v)
		}
	}
	got := sendBatch(t, a, BatchPath, `{"op":"get","key":"k"}`)[0]
	b, err := json.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{`"content_encoding":"x-none"`, `"link":"\u003c/buckets/b/keys/j\u003e; riaktag=\"t\""`, `"meta":{"color":"blue, green"}`,
		`"indexes":{"age_int":["9007199254740993"],"tag_bin":["a","b"]}`} {
		if !strings.Contains(string(b), part) {
			t.Errorf("%s lacks %s", b, part)
		}
	}
	if got.Context != r.Header.Get("X-Riak-Vclock") || got.ETag != strings.Join(HeaderOf(r, "ETag"), "|") || got.LastModified != r.Header.Get("Last-Modified") {
		t.Errorf("the batch says %+v, the object %v", got, r.Header)
	}
}

func TestBatchPutReturnsContext(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	id := strings.Repeat("1", 32)
	first := sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"1","request_id":"`+id+`"}`)[0]
	if first.Context == "" {
		t.Fatal("no context of a value that stands alone")
	}
	next := func(value, context string) render.Result {
		return sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"`+value+`","context":"`+context+`"}`)[0]
	}
	if second := next("2", first.Context); second.Status != 204 || second.Context == "" {
		t.Fatalf("second: %+v", second)
	}
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"get","key":"k"}`), "200 k 2")
	// A write with a stale context creates a sibling. Its result must have no context, because that
	// context would overwrite a value that the client has not seen.
	retry := sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"1","context":"`+first.Context+`","request_id":"`+strings.Repeat("2", 32)+`"}`)[0]
	if retry.Context != "" {
		t.Error("a put that created a sibling returns a context")
	}
	wantBatch(t, sendBatch(t, a, BatchPath+"?returnbody=true", `{"op":"put","key":"k","value":"3"}`), "300 k 2 1 3")
	whole := sendBatch(t, a, BatchPath, `{"op":"get","key":"k"}`)[0]
	wantBatch(t, sendBatch(t, a, BatchPath+"?returnbody=true", `{"op":"put","key":"k","value":"4","context":"`+whole.Context+`"}`), "200 k 4")
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"delete","key":"k","context":"`+whole.Context+`"}`, `{"op":"get","key":"k"}`), "204 k", "200 k 4")
}

func TestBatchRejectsInvalidLines(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	foreign := sendBatch(t, a, BatchPath, `{"op":"put","key":"other","value":"1"}`)[0].Context
	big := strings.Repeat("x", 1<<20+1)
	for _, l := range []struct{ line, want string }{
		{`{"op":"get"}`, `400  ! the line has no "key"`},
		{`{"op":"get","key":""}`, `400  ! the line has no "key"`},
		{`{"key":"k"}`, `400 k ! the line has no "op": use get, put, delete or update`},
		{`{"op":"push","key":"k"}`, `400 k ! unknown op "push": use get, put, delete or update`},
		{`{"op":"get","key":"k","vaule":"v"}`, `400 k ! unknown field "vaule"`},
		{`{"op":"get","Key":"k"}`, `400  ! unknown field "Key"`},
		{`{"op":"put","key":"k","value":"1","value":"2"}`, `400 k ! the field "value" occurs twice`},
		{`{"op":"put","key":"k","value":1}`, `400 k ! value must be a string`},
		{`{"op":"put","key":"k"}`, `400 k ! a put must have exactly one of "value" and "base64"`},
		{`{"op":"put","key":"k","value":null}`, `400 k ! a put must have exactly one of "value" and "base64"`},
		{`{"op":"put","key":"k","value":"","base64":""}`, `400 k ! a put must have exactly one of "value" and "base64"`},
		{`{"op":"put","key":"k","base64":"_w"}`, `400 k ! the field "base64" is not valid base64 (standard alphabet, with padding)`},
		{`{"op":"put","key":"k","value":"","content_type":"text"}`, `400 k ! "text" is not a valid media type`},
		{`{"op":"put","key":"k","value":"","meta":{"a b":"c"}}`, `400 k ! "a b" is not a valid metadata name: use letters, digits and dashes`},
		{`{"op":"put","key":"k","value":"","meta":{"a":"b\r\nX: c"}}`, `400 k ! meta.a contains a control character, or starts or ends with whitespace`},
		{`{"op":"put","key":"k","value":"","meta":{"a":"1","a":"2"}}`, `400 k ! the field "a" occurs twice`},
		{`{"op":"put","key":"k","value":"","meta":{"a":"1","A":"2"}}`, `400 k ! the field "A" occurs twice`},
		{`{"op":"put","key":"k","value":"","meta":{"a":null}}`, `400 k ! meta must be an object of strings`},
		{`{"op":"put","key":"k","value":"","indexes":{"a_int":1,"A_int":2}}`, `400 k ! the field "A_int" occurs twice`},
		{`{"op":"put","key":"k","value":"","indexes":{"a_int":null}}`, `400 k ! indexes must be an object whose values are strings, integers or lists of them`},
		{`{"op":"put","key":"k","value":"","meta":["a"]}`, `400 k ! meta must be an object of strings`},
		{`{"op":"put","key":"k","value":"","indexes":{"a":"b"}}`, `400 k ! Unknown field type for field: 'a'.`},
		{`{"op":"put","key":"k","value":"","indexes":{"a_int":1.5}}`, `400 k ! Could not parse field 'a_int', value '1.5'.`},
		{`{"op":"put","key":"k","value":"","indexes":{"a_int":true}}`, `400 k ! indexes must be an object whose values are strings, integers or lists of them`},
		{`{"op":"put","key":"k","value":"","link":"x"}`, "400 k ! Invalid Link header. Links must be of the form\n" + `</buckets/BUCKET/keys/KEY>; riaktag="TAG"`},
		{`{"op":"put","key":"k","value":"","request_id":"12"}`, `400 k ! X-Cartwheel-Request-Id must be 32 hexadecimal digits, not all of them zero, or a UUID`},
		{`{"op":"put","key":"k","value":"","context":"AAAA"}`, `400 k ! X-Riak-Vclock is corrupt; send the header exactly as a read returned it`},
		{`{"op":"put","key":"k","value":"","context":"` + foreign + `"}`, `400 k ! X-Riak-Vclock belongs to another key or another cluster; read this key and use the X-Riak-Vclock from that response`},
		{`{"op":"delete","key":"k","context":"` + foreign + `"}`, `400 k ! X-Riak-Vclock belongs to another key or another cluster; read this key and use the X-Riak-Vclock from that response`},
		{`{"op":"get","key":"k","value":"v"}`, `400 k ! a get must not have a value, metadata, context or request_id`},
		{`{"op":"delete","key":"k","value":"v"}`, `400 k ! a delete must not have a value or metadata`},
		{"{\"op\":\"get\",\"key\":\"\xff\"}", `400  ! the line is not valid UTF-8; send binary values in the field "base64"`},
		{`{"op":"update","key":"k","update":` + strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000) + `}`,
			`400  ! the line is nested more than 10,000 levels deep, which is the limit; send such JSON as a string in the field "value"`},
		{`{"op":"put","key":"k","value":"\ud800"}`, `400  ! the line contains an unpaired surrogate in a \u escape; send binary values in the field "base64"`},
		{`{"op":"put","key":"k","value":"\udc00\ud800"}`, `400  ! the line contains an unpaired surrogate in a \u escape; send binary values in the field "base64"`},
		{`{"op":"put","key":"k","value":"` + big + `"}`, `413 k ! the value is larger than the limit of 1048576 bytes` +
			`; the bucket property max_value_bytes can raise the limit to 8000000 bytes`},
		{`{"op":"put","key":"k","value":"` + strings.Repeat(big, 7) + `"}`, `413  ! the line is longer than the limit of 6709248 bytes`},
		{`{"op":"put","key":"k","value":"","meta":{"a":"` + big[:70000] + `"}}`, `431 k ! the metadata is 70013 bytes, but the limit is 65536`},
		{`{"op":"get","key":"` + big[:4096] + `"}`, `414 ` + big[:4096] + ` ! the bucket type, bucket and key together are longer than the limit of 4096 bytes`},
	} {
		c.Puts, c.Deletes = nil, nil
		got := sendBatch(t, a, BatchPath, `{"op":"put","key":"before","value":"1"}`, l.line, `{"op":"put","key":"after","value":"1"}`)
		if b := summarizeResult(got[1]); b != l.want {
			t.Errorf("%.100s: got %q, want %q", l.line, b, l.want)
		}
		// The other lines succeed, and the rejected line has no effect.
		if len(got) != 3 || got[0].Status != 204 || got[2].Status != 204 || len(c.Puts) != 2 || len(c.Deletes) != 0 {
			t.Errorf("%.100s: %d puts, %d deletes, results %+v", l.line, len(c.Puts), len(c.Deletes), got)
		}
	}
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"\ud83d\ude00\\ud800\n"}`, `{"op":"get","key":"k"}`), "204 k", "200 k \U0001F600\\ud800\n")
}

func TestInvalidBatchIsRejected(t *testing.T) {
	longtest.Heavy(t)
	c := NewCluster(t)
	a := c.NewAPI(t)
	line := `{"op":"put","key":"k","value":"v"}` + "\n"
	for _, v := range []struct {
		path, kind, body string
		status           int
		want             string
	}{
		{BatchPath, "", line, 415, `{"error":"Content-Type must be application/x-ndjson"}`},
		{BatchPath, "application/json", line, 415, `{"error":"Content-Type must be application/x-ndjson"}`},
		{BatchPath + "?w=many&timeout=x", "application/x-ndjson", line, 400, `{"error":"Bad timeout value \"x\"\n` + TimeoutHint + `.\nw query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'"}`},
		{"/types/unknown/buckets/b/batch", "application/x-ndjson", line, 404, `{"error":"Unknown bucket type: unknown"}`},
		{BatchPath, "application/x-ndjson", strings.Repeat(line, 1001), 413, `{"error":"the batch has more than 1000 lines; split it into several batches"}`},
		{BatchPath, "application/x-ndjson", line + strings.Repeat(" ", 8<<20), 413, `{"error":"the batch is larger than the limit of 8388608 bytes"}`},
		{"/buckets/" + strings.Repeat("b", 4096) + "/batch", "application/x-ndjson", line, 414, `{"error":"the bucket type, bucket and key together are longer than the limit of 4096 bytes"}`},
	} {
		WantResponse(t, Do(a, "POST", v.path, v.body, "Content-Type", v.kind), v.status, v.want+"\n")
	}
	for _, h := range [][2]string{{"If-None-Match", "*"}, {"X-Riak-Vclock", "AA"}, {"X-Cartwheel-Request-Id", strings.Repeat("1", 32)}} {
		WantResponse(t, Do(a, "POST", BatchPath, line, "Content-Type", "application/x-ndjson", h[0], h[1]), 400,
			`{"error":"the header `+h[0]+` applies to a single object and is not allowed on a batch; use the fields \"context\", \"request_id\", \"if_match\" and \"if_none_match\" in each line instead"}`+"\n")
	}
	WantResponse(t, Do(a, "POST", BatchPath, line, "Content-Type", "application/x-ndjson", "Content-Encoding", "gzip"), 415, `{"error":"Content-Encoding is not supported for batches; send the batch uncompressed"}`+"\n")
	r := WantResponse(t, Do(a, "GET", BatchPath, ""), 405, "-")
	if allow := r.Header.Get("Allow"); allow != "POST" {
		t.Errorf("Allow: %q", allow)
	}
	started, release := make(chan struct{}), make(chan struct{})
	c.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) {
		started <- struct{}{}
		<-release
		return quorum.DeleteResult{}, nil
	}
	var blocked sync.WaitGroup
	for range batch.DefaultMaxBatches {
		blocked.Go(func() { Do(a, "POST", BatchPath, `{"op":"delete","key":"k"}`, "Content-Type", "application/x-ndjson") })
		<-started
	}
	r = WantResponse(t, Do(a, "POST", BatchPath+"?timeout=1", line, "Content-Type", "application/x-ndjson"), 503, `{"error":"too many batches are in flight on this node; try again later"}`+"\n")
	if r.Header.Get("Retry-After") != "1" {
		t.Error("no Retry-After")
	}
	close(release)
	blocked.Wait()
	if len(c.Puts) != 0 {
		t.Errorf("%d puts of refused batches", len(c.Puts))
	}
	// The slots are free again, and a batch with the maximum number of lines succeeds.
	got := sendBatch(t, a, "/types/default/buckets/b/batch", strings.Repeat(line, 1000))
	if len(got) != 1000 {
		t.Errorf("%d responses", len(got))
	}
}

func TestBatchPassesParametersAndErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		sendBatch(t, a, BatchPath+"?r=1&w=3&rw=all&pw=2&timeout=5000&sloppy_quorum=false", `{"op":"put","key":"k","value":"v"}`, `{"op":"get","key":"k"}`, `{"op":"delete","key":"k"}`)
		if o := c.Puts[0].Options; o.W != 3 || o.PW != 2 || o.Sloppy || o.Timeout > 5*time.Second || o.Timeout < time.Second {
			t.Errorf("put: %+v", o)
		}
		if o := c.Gets[0].Options; o.R != 1 {
			t.Errorf("get: %+v", o)
		}
		wantBatch(t, sendBatch(t, a, BatchPath+"?w=4", `{"op":"put","key":"k","value":"v"}`, `{"op":"get","key":"k2"}`),
			"400 k ! Specified w/dw/pw/node_confirms values invalid for bucket n value of 3\n"+
				"The quorum w=4 is larger than the bucket's number of replicas (n_val=3).", "404 k2 ! not found")
		wantBatch(t, sendBatch(t, a, BatchPath+"?timeout=0", `{"op":"put","key":"k","value":"v"}`, `{"op":"get","key":"k"}`), "503 k ! request timed out", "503 k ! request timed out")
		c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) {
			return quorum.PutResult{}, &quorum.UnsatisfiedError{Level: "DW", Got: 1, Want: 2, Written: true, Receipt: quorum.Receipt{Replicas: 1, N: 3}}
		}
		got := sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"v"}`)
		wantBatch(t, got, "503 k ! DW-value unsatisfied: 1/2\nThe write may have been stored on fewer replicas than requested and may still become visible.\n"+
			"With w=1 the request can succeed, but a write on fewer replicas is more easily lost or missed by a read.")
		if got[0].Receipt == "" {
			t.Error("no receipt with the error")
		}
		c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, quorum.ErrTimeout }
		wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"v"}`), "503 k ! request timed out\nThe write may still become visible.")
		c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, errors.New("broken") }
		wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"v"}`), "500 k ! Error:\nbroken")
	})
}

func TestBatchUsesBucketProperties(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"require_context":true,"resolve":"union"}}`, "Content-Type", "application/json"), 204, "")
	sibling := func(v string) {
		c.StoreDirectly(ring.Key{Bucket: "b", Key: "set"}, vclock.Write{ContentType: "application/json", Value: []byte(v)})
	}
	first := `{"op":"put","key":"k","value":"1","request_id":"` + strings.Repeat("1", 32) + `"}`
	wantBatch(t, sendBatch(t, a, BatchPath, first, first), "204 k", "204 k") // A retry does not count as a blind overwrite.
	got := sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"2"}`, `{"op":"get","key":"k"}`)
	wantBatch(t, got, "428 k ! "+strings.TrimSuffix(ContextRequiredText, "\n"), "200 k 1")
	if got[0].Receipt == "" {
		t.Error("no receipt with 428")
	}
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"2","context":"`+got[1].Context+`"}`, `{"op":"delete","key":"k"}`, `{"op":"put","key":"k","value":"3"}`, `{"op":"get","key":"k"}`),
		"204 k", "204 k", "204 k", "200 k 3")
	c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, quorum.ErrTimeout }
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"4"}`), "503 k ! request timed out")
	c.OnGet = nil

	sibling(`["a"]`)
	sibling(`["b"]`)
	got = sendBatch(t, a, BatchPath+"?consistency=quorum", `{"op":"get","key":"set"}`)
	wantBatch(t, got, `200 set ["a","b"]`)
	alone := Do(a, "GET", "/buckets/b/keys/set?consistency=quorum", "")
	if got[0].ETag != strings.Join(HeaderOf(alone, "ETag"), "|") || got[0].VTag != "" || got[0].Receipt != alone.Header.Get("X-Cartwheel-Receipt") || !strings.HasSuffix(got[0].Receipt, " resolved=union") {
		t.Errorf("the batch says %+v, the object %v", got[0], alone.Header)
	}
	wantBatch(t, sendBatch(t, a, BatchPath+"?resolve=siblings", `{"op":"get","key":"set"}`), `300 set ["a"] ["b"]`)
}

func TestBatchIdempotencyKey(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, "/buckets/b/keys/gone", "0")
	named := func(a *API, name string, lines ...string) string {
		t.Helper()
		return ReadText(t, Do(a, "POST", BatchPath, strings.Join(lines, "\n"), "Content-Type", "application/x-ndjson", "Idempotency-Key", name))
	}
	send := func(a *API) {
		t.Helper()
		named(a, "batch-1", `{"op":"put","key":"k","value":"1"}`, `{"op":"put","key":"l","value":"2"}`, `{"op":"delete","key":"gone"}`)
	}
	object := func(key string) vclock.Object {
		return c.Records[ring.Key{Bucket: "b", Key: key}.Name()].Object
	}
	send(a)
	clocks := []vclock.Clock{object("k").Clock, object("l").Clock, object("gone").Clock}
	for name, again := range map[string]*API{"the same": a, "another": c.NewAPI(t)} {
		send(again)
		for i, key := range []string{"k", "l", "gone"} {
			if !object(key).Clock.Equal(clocks[i]) {
				t.Errorf("a repetition at %s node changed %s: %+v", name, key, object(key))
			}
		}
	}
	named(a, "batch-2", `{"op":"put","key":"k","value":"1"}`)
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"get","key":"k"}`, `{"op":"get","key":"gone"}`), "300 k 1 1", "404 gone ! not found")
	for _, v := range []struct{ lines, want string }{
		{`{"op":"put","key":"k","value":"1","request_id":"` + strings.Repeat("1", 32) + `"}`, "request_id cannot be combined with the Idempotency-Key header; send only one of them"},
		{`{"op":"delete","key":"none"}` + "\n" + `{"op":"put","key":"none","value":"1"}`, "a batch with an Idempotency-Key may write each key only once"},
	} {
		if got := named(a, "x", v.lines); !strings.Contains(got, `"status":400,`) || !strings.HasSuffix(got, `"error":"`+v.want+`"}`+"\n") {
			t.Errorf("%s: %s", v.lines, got)
		}
	}
}

func TestBatchPanicFailsOnlyOneLine(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	c.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) { panic("planted") }
	wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"delete","key":"k"}`, `{"op":"put","key":"k","value":"v"}`), "500 k ! Error:\ninternal error", "204 k")
	if !c.Panicked {
		t.Error("the panic is not logged")
	}
	c.Panicked = false
}

func TestBatchMetrics(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"v"}`, `{"op":"get","key":"k"}`, `{"op":"get","key":"none"}`, `{"op":"delete","key":"k"}`, `{}`)
	page := ReadText(t, Do(a, "GET", "/metrics", ""))
	for _, line := range []string{`cartwheel_requests_total{code="200",op="batch"} 1`, `cartwheel_requests_total{code="200",op="get"} 1`, `cartwheel_requests_total{code="404",op="get"} 1`,
		`cartwheel_requests_total{code="204",op="put"} 1`, `cartwheel_requests_total{code="204",op="delete"} 1`, `cartwheel_rejected_total{reason="body"} 1`, `cartwheel_siblings_count 1`} {
		if !strings.Contains(page, line+"\n") {
			t.Errorf("/metrics lacks %s", line)
		}
	}
}

// The JSON encoders of PHP and Python escape all non-ASCII characters, using up to six bytes per
// byte. A value of the maximum size still fits into a batch. A byte-order mark is accepted too.
func TestBatchAcceptsEscapesAndByteOrderMark(t *testing.T) {
	longtest.Heavy(t)
	c := NewCluster(t)
	a := c.NewAPI(t)
	for value, escaped := range map[string]string{
		strings.Repeat("я", 1<<19): strings.Repeat(`\u044f`, 1<<19),
		strings.Repeat("~", 1<<20): strings.Repeat(`\u007e`, 1<<20),
	} {
		wantBatch(t, sendBatch(t, a, BatchPath, `{"op":"put","key":"k","value":"`+escaped+`"}`), "204 k")
		if got := string(c.Puts[len(c.Puts)-1].Value); got != value {
			t.Errorf("stored %d bytes: %.20q", len(got), got)
		}
	}
	wantBatch(t, sendBatch(t, a, BatchPath, "\ufeff"+`{"op":"put","key":"a","value":"1"}`, `{"op":"get","key":"a"}`), "204 a", "200 a 1")
	wantBatch(t, sendBatch(t, a, BatchPath, "\ufeff\r", `{"op":"get","key":"a"}`), "200 a 1")
}

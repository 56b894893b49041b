package api

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestMalformedRequests checks that each invalid request gets a 4xx status and a one-line message,
// that nothing is stored, and that the node keeps serving.
func TestMalformedRequests(t *testing.T) {
	t.Parallel()
	n := lab.StartCluster(t, 1)[0]
	n.MustPut(t, "/buckets/good/keys/k")
	resp, err := lab.HTTP.Get("http://" + n.HTTP + "/buckets/good/keys/k")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	context := resp.Header.Get("X-Riak-Vclock")
	if context == "" {
		t.Fatal("no context")
	}

	const object = "/buckets/bad/keys/k"
	const text = "Content-Type: text/plain\r\n"
	long := func(n int) string { return strings.Repeat("a", n) }
	with := func(header string) string { return rawRequest("PUT", object, text+header, "v") }
	query := func(q string) string { return rawRequest("PUT", object+"?"+q, text, "v") }
	props := func(body string) string {
		return rawRequest("PUT", "/buckets/bad/props", "Content-Type: application/json\r\n", body)
	}
	cases := []struct {
		name, request string
		status        int // the expected status, or 0 for any 4xx
		counter       string
	}{
		// Invalid paths.
		{"escape", rawRequest("PUT", "/buckets/bad/keys/%zz", text, "v"), 400, ""},
		{"truncated escape", rawRequest("PUT", "/buckets/bad/keys/k%2", text, "v"), 400, ""},
		{"no such resource", rawRequest("GET", "/nothing", "", ""), 404, ""},
		{"unknown type", rawRequest("PUT", "/types/nope/buckets/bad/keys/k", text, "v"), 404, "type"},
		{"method", rawRequest("POST", "/cluster", text, "v"), 405, ""},
		{"key too long", rawRequest("PUT", "/buckets/bad/keys/"+long(5000), text, "v"), 414, "name_too_long"},
		// Invalid query parameters.
		{"w", query("w=x"), 400, "parameter"},
		{"w empty", query("w="), 400, "parameter"},
		{"w negative", query("w=-1"), 400, "parameter"},
		{"w above n_val", query("w=4"), 400, "parameter"},
		{"w huge", query("w=99999999999999999999"), 400, "parameter"},
		{"pw", query("pw=some"), 400, "parameter"},
		{"dw", query("dw=1.5"), 400, "parameter"},
		{"r of a write", query("r=x"), 400, "parameter"},
		{"node_confirms above n_val", query("node_confirms=4"), 400, "parameter"},
		{"timeout", query("timeout=soon"), 400, "parameter"},
		{"timeout huge", query("timeout=9999999999999"), 400, "parameter"},
		{"boolean", query("notfound_ok=maybe"), 400, "parameter"},
		{"asis", query("asis=true"), 400, "parameter"},
		{"read_repair", query("read_repair=never"), 400, "parameter"},
		{"sloppy_quorum", query("sloppy_quorum=2"), 400, "parameter"},
		{"sync_on_write", query("sync_on_write=two"), 400, "parameter"},
		{"escape in the query", query("w=%zz"), 400, "parameter"},
		{"read: r", rawRequest("GET", "/buckets/good/keys/k?r=x", "", ""), 400, "parameter"},
		{"explain without key", rawRequest("GET", "/cluster/explain?bucket=b", "", ""), 400, "parameter"},
		{"explain with bad escape", rawRequest("GET", "/cluster/explain?bucket=b&key=%zz", "", ""), 400, "parameter"},
		// Invalid contexts.
		{"invalid context", with("X-Riak-Vclock: !!!\r\n"), 400, "context"},
		{"context of another key", with("X-Riak-Vclock: " + context + "\r\n"), 400, "context"},
		{"truncated context", with("X-Riak-Vclock: " + context[:len(context)-4] + "\r\n"), 400, "context"},
		{"context with trailing bytes", with("X-Riak-Vclock: " + context + "AAAA\r\n"), 400, "context"},
		{"context of zeros", with("X-Riak-Vclock: " + long(400) + "\r\n"), 400, "context"},
		{"context of a delete", rawRequest("DELETE", object, "X-Riak-Vclock: ????\r\n", ""), 400, "context"},
		// Invalid headers and bodies.
		{"no content type", rawRequest("PUT", object, "", "v"), 400, "header"},
		{"content type", rawRequest("PUT", object, "Content-Type: text\r\n", "v"), 415, "header"},
		{"request id", with("X-Cartwheel-Request-Id: 12\r\n"), 400, "header"},
		{"checksum", with("Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==\r\n"), 400, "body"},
		{"invalid checksum", with("Content-MD5: ?\r\n"), 400, "body"},
		{"metadata too large", with("X-Riak-Meta-A: " + long(70<<10) + "\r\n"), 431, "metadata_too_large"},
		{"header too large", with("X-Other: " + long(300<<10) + "\r\n"), 431, ""},
		{"value too large", "PUT " + object + " HTTP/1.1\r\nHost: n\r\n" + text + "Expect: 100-continue\r\nContent-Length: 2000000\r\n\r\n",
			413, "value_too_large"},
		{"value too large in chunks", "PUT " + object + " HTTP/1.1\r\nHost: n\r\n" + text + "Transfer-Encoding: chunked\r\n\r\n100001\r\n" +
			long(0x100001) + "\r\n0\r\n\r\n", 413, "value_too_large"},
		{"chunk", "PUT " + object + " HTTP/1.1\r\nHost: n\r\n" + text + "Transfer-Encoding: chunked\r\n\r\nzz\r\nabc", 400, "body"},
		// Invalid bucket properties.
		{"props that are not JSON", props("{"), 400, "properties"},
		{"props that are a list", props("[]"), 400, "properties"},
		{"props without props", props(`{"n_val":3}`), 400, "properties"},
		{"props: n_val 0", props(`{"props":{"n_val":0}}`), 400, "properties"},
		{"props: n_val as text", props(`{"props":{"n_val":"many"}}`), 400, "properties"},
		{"props: allow_mult", props(`{"props":{"allow_mult":"perhaps"}}`), 400, "properties"},
		{"props: w", props(`{"props":{"w":"most"}}`), 400, "properties"},
		{"props: nested too deeply", props(`{"props":` + strings.Repeat("[", 50_000)), 400, "properties"},
		{"props: too large", props(`{"props":{"x":"` + long(3<<20) + `"}}`), 0, ""},
		{"props as text", rawRequest("PUT", "/buckets/bad/props", text, `{"props":{}}`), 415, ""},
		// Invalid HTTP.
		{"no host", "GET / HTTP/1.1\r\n\r\n", 400, ""},
		{"no request", "\x00\x01\x02\x03\r\n\r\n", 400, ""},
		{"length", "PUT " + object + " HTTP/1.1\r\nHost: n\r\n" + text + "Content-Length: -5\r\n\r\n", 400, ""},
		{"two lengths", "PUT " + object + " HTTP/1.1\r\nHost: n\r\n" + text + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nvv", 400, ""},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			counter := fmt.Sprintf("cartwheel_rejected_total{reason=%q}", c.counter)
			before := 0.0
			if c.counter != "" {
				before = n.Metric(t, counter)
			}
			status, body := sendRaw(t, n, c.request)
			if status/100 != 4 || c.status != 0 && status != c.status {
				t.Errorf("status %d, want %d: %s", status, c.status, body)
			}
			message := strings.TrimSpace(body)
			// One of Riak's messages has a second line with the expected format, and Cartwheel adds
			// a third line with the cause.
			message = strings.Replace(message, "of the form:\n", "of the form: ", 1)
			message = strings.Replace(message, "properties...}}\n", "properties...}}; ", 1)
			// Riak's texts for a quorum above n_val and for a bad timeout are followed by a line with a hint.
			message = strings.Replace(message, "\nThe quorum ", "; the quorum ", 1)
			message = strings.Replace(message, "\nThe timeout ", "; the timeout ", 1)
			if message == "" || strings.Contains(message, "\n") || strings.Contains(message, "goroutine") || len(message) > 400 {
				t.Errorf("status %d: the body is not a short one-line message: %.500q", status, body)
			}
			if c.counter != "" && n.Metric(t, counter) != before+1 {
				t.Errorf("%s is %.0f, was %.0f", counter, n.Metric(t, counter), before)
			}
		})
	}
	if err := n.CheckReady(); err != nil {
		t.Errorf("afterwards: %v", err)
	}
	for _, path := range []string{object, "/buckets/bad/keys/k%25", "/buckets/bad/keys/k%2", "/buckets/bad/keys/%25zz"} {
		if status, _ := sendRaw(t, n, rawRequest("GET", path, "", "")); status != 404 && status != 400 {
			t.Errorf("GET %s: %d: something was stored", path, status)
		}
	}
	if err := n.Stderr.CheckContains("panic"); err == nil {
		t.Error("the node panicked")
	}
}

// rawRequest formats an HTTP request with a Content-Length and "Connection: close". Each line of
// header must end with CRLF.
func rawRequest(method, path, header, body string) string {
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: n\r\nConnection: close\r\n%sContent-Length: %d\r\n\r\n%s", method, path, header, len(body), body)
}

// sendRaw sends the bytes on a new connection, and returns the status code and the body of the
// response.
func sendRaw(t *testing.T, n *e2e.Node, raw string) (int, string) {
	t.Helper()
	conn := dial(t, n.HTTP)
	// Write concurrently and ignore write errors, because the node may respond and close the
	// connection before it has read the whole request.
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, _ = io.WriteString(conn, raw)
	}()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("%.60q: no response: %v", raw, err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%.60q: read the response: %v", raw, err)
	}
	conn.Close()
	<-written
	return resp.StatusCode, string(body)
}

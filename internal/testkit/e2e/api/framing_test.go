package api

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestFraming sends requests whose boundaries are easy to misparse. A second request follows on the
// same connection. If the end of the first request is unambiguous, the second request must get its
// own response. Otherwise the node must close the connection after the first response. An
// incomplete body must never be stored.
func TestFraming(t *testing.T) {
	t.Parallel()
	n := lab.StartCluster(t, 1)[0]
	const text, chunks = "Content-Type: text/plain\r\n", "Transfer-Encoding: chunked\r\n"
	length := func(n int) string { return fmt.Sprintf("Content-Length: %d\r\n", n) }
	const nextServed = " 200" // the status of the second request
	for i, c := range []struct {
		name, line, header, body string // KEY in the request line is replaced by the path of the case's key.
		want                     string // the status codes of all responses
		stored                   string // the value that must be stored, or "" for none
	}{
		{"a body by length", "PUT KEY HTTP/1.1", text + length(3), "abc", "204" + nextServed, "abc"},
		{"a body in chunks", "PUT KEY HTTP/1.1", text + chunks, "2\r\nab\r\n1;x=y\r\nc\r\n0\r\n\r\n", "204" + nextServed, "abc"},
		{"chunks and a length", "PUT KEY HTTP/1.1", text + chunks + length(1), "3\r\nabc\r\n0\r\n\r\n", "204" + nextServed, "abc"},
		{"a trailer", "PUT KEY HTTP/1.1", text + chunks + "Trailer: X-Riak-Vclock\r\n", "3\r\nabc\r\n0\r\nX-Riak-Vclock: ?\r\n\r\n", "204" + nextServed, "abc"},
		{"the same length twice", "PUT KEY HTTP/1.1", text + length(3) + length(3), "abc", "204" + nextServed, "abc"},
		{"HTTP/1.0", "PUT KEY HTTP/1.0", text + length(3), "abc", "204", "abc"},
		{"HTTP/1.0 with keep-alive", "PUT KEY HTTP/1.0", text + length(3) + "Connection: keep-alive\r\n", "abc", "204" + nextServed, "abc"},
		{"pipelined", "PUT KEY HTTP/1.1", text + length(3), "abcGET /ping HTTP/1.1\r\nHost: n\r\n\r\nGET /ping HTTP/1.1\r\nHost: n\r\n\r\n", "204 200 200" + nextServed, "abc"},
		{"continue", "PUT KEY HTTP/1.1", text + length(3) + "Expect: 100-continue\r\n", "abc", "100 204" + nextServed, "abc"},
		{"an absolute address", "PUT http://elsewhereKEY HTTP/1.1", text + length(3), "abc", "204" + nextServed, "abc"},
		{"line ends without CR", "PUT KEY HTTP/1.1", "Content-Type: text/plain\nContent-Length: 3\n", "abc", "204" + nextServed, "abc"},
		{"a read with a body", "GET KEY HTTP/1.1", length(3), "abc", "404" + nextServed, ""},

		{"continue, too large", "PUT KEY HTTP/1.1", text + length(2<<20) + "Expect: 100-continue\r\n", "", "413", ""},
		{"another expectation", "PUT KEY HTTP/1.1", text + length(3) + "Expect: tea\r\n", "abc", "417", ""},
		{"different lengths", "PUT KEY HTTP/1.1", text + length(3) + length(4), "abc", "400", ""},
		{"a list of lengths", "PUT KEY HTTP/1.1", text + "Content-Length: 3, 3\r\n", "abc", "400", ""},
		{"a length with a sign", "PUT KEY HTTP/1.1", text + "Content-Length: +3\r\n", "abc", "400", ""},
		{"a length in hexadecimal", "PUT KEY HTTP/1.1", text + "Content-Length: 0x3\r\n", "abc", "400", ""},
		{"a length that overflows", "PUT KEY HTTP/1.1", text + "Content-Length: 99999999999999999999\r\n", "abc", "400", ""},
		{"chunked twice", "PUT KEY HTTP/1.1", text + chunks + chunks, "3\r\nabc\r\n0\r\n\r\n", "501", ""},
		{"chunked and compressed", "PUT KEY HTTP/1.1", text + "Transfer-Encoding: gzip, chunked\r\n", "3\r\nabc\r\n0\r\n\r\n", "501", ""},
		{"another encoding and a length", "PUT KEY HTTP/1.1", text + "Transfer-Encoding: identity\r\n" + length(3), "abc", "501", ""},
		{"a blank before the colon", "PUT KEY HTTP/1.1", text + "Transfer-Encoding : chunked\r\n" + length(3), "abc", "400", ""},
		{"a control character in a header", "PUT KEY HTTP/1.1", text + "X-Riak-Meta-A: a\x00b\r\n" + length(3), "abc", "400", ""},
		{"a CR in a header", "PUT KEY HTTP/1.1", text + "X-Riak-Meta-A: a\rX-Riak-Vclock: b\r\n" + length(3), "abc", "400", ""},
		{"a negative chunk size", "PUT KEY HTTP/1.1", text + chunks, "-1\r\nabc\r\n0\r\n\r\n", "400", ""},
		{"a chunk size that overflows", "PUT KEY HTTP/1.1", text + chunks, "fffffffffffffffff\r\nabc\r\n0\r\n\r\n", "400", ""},
		{"a chunk longer than its size", "PUT KEY HTTP/1.1", text + chunks, "2\r\nabc\r\n0\r\n\r\n", "400", ""},
		{"chunks with excessive overhead", "PUT KEY HTTP/1.1", text + chunks, strings.Repeat("1;"+strings.Repeat("x", 3000)+"\r\na\r\n", 20) + "0\r\n\r\n", "400", ""},
		{"two hosts", "PUT KEY HTTP/1.1", text + "Host: m\r\n" + length(3), "abc", "400", ""},
		{"no version", "PUT KEY", text + length(3), "abc", "400", ""},
		{"another protocol", "PRI * HTTP/2.0", "", "SM\r\n\r\n", "404 400", ""},
		{"half a body", "PUT KEY HTTP/1.1", text + length(3), "ab", "400", ""},
		{"half a chunk", "PUT KEY HTTP/1.1", text + chunks, "3\r\na", "400", ""},
		{"half a header", "PUT KEY HTTP/1.1", text + "Content-Le", "", "400", ""},

		{"OPTIONS", "OPTIONS KEY HTTP/1.1", "", "", "405" + nextServed, ""},
		{"TRACE", "TRACE KEY HTTP/1.1", "", "", "405" + nextServed, ""},
		{"CONNECT", "CONNECT elsewhere:80 HTTP/1.1", "", "", "405", ""}, // What follows may be meant for a tunnel.
		{"an unknown method", "FROB KEY HTTP/1.1", "", "", "501" + nextServed, ""},
		{"an upgrade", "GET KEY HTTP/1.1", "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n", "", "404" + nextServed, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := fmt.Sprintf("/buckets/framing/keys/%d", i)
			raw := strings.Replace(c.line, "KEY", path, 1) + "\r\nHost: n\r\n" + c.header + "\r\n" + c.body
			if half := strings.HasPrefix(c.name, "half "); half {
				raw = strings.TrimSuffix(raw, "\r\n\r\n")
			} else {
				raw += "GET /ping HTTP/1.1\r\nHost: n\r\nConnection: close\r\n\r\n"
			}
			if got := sendAndListStatuses(t, n, raw); got != c.want {
				t.Errorf("got the statuses %q, want %q", got, c.want)
			}
			status, value := sendRaw(t, n, rawRequest("GET", path, "", ""))
			if c.stored == "" && status != 404 || c.stored != "" && (status != 200 || value != c.stored) {
				t.Errorf("reading the key returns %d %q, want %q", status, value, c.stored)
			}
		})
	}
	if err := n.Stderr.CheckContains("panic"); err == nil {
		t.Error("the node panicked")
	}
}

// sendAndListStatuses sends the bytes, closes the sending half of the connection, and returns the
// status codes of all responses, separated by spaces.
func sendAndListStatuses(t *testing.T, n *e2e.Node, raw string) string {
	t.Helper()
	conn := dial(t, n.HTTP)
	defer conn.Close()
	_, _ = io.WriteString(conn, raw) // The node may already have responded and closed the connection.
	_ = conn.(*net.TCPConn).CloseWrite()
	var list []string
	for in := bufio.NewReader(conn); ; {
		resp, err := http.ReadResponse(in, nil)
		// Data that arrives after the node has closed the connection causes a reset.
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || len(list) > 0 && errors.Is(err, syscall.ECONNRESET) {
			return strings.Join(list, " ")
		}
		if err != nil {
			t.Fatalf("after %v: %v", list, err)
		}
		list = append(list, fmt.Sprint(resp.StatusCode))
		if _, err := io.Copy(io.Discard, resp.Body); err != nil {
			t.Fatalf("the body after %v: %v", list, err)
		}
	}
}

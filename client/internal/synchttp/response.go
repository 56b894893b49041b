package synchttp

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// readResponse is like http.ReadResponse, but has a shortcut for a plain response whose header is already buffered.
// http.ReadResponse allocates a string for each name and value, and would take a fifth of the client's CPU time for a read.
func readResponse(r *bufio.Reader, req *http.Request) (*http.Response, error) {
	buffered, _ := r.Peek(r.Buffered()) // Peek and Discard cannot fail within the buffer.
	head, rest, complete := bytes.Cut(buffered, []byte("\r\n\r\n"))
	if !complete || req.Method == http.MethodHead {
		return http.ReadResponse(r, req)
	}
	resp := parsePlainResponse(string(head))
	if resp == nil {
		return http.ReadResponse(r, req)
	}
	_, _ = r.Discard(len(buffered) - len(rest))
	if resp.ContentLength > 0 {
		resp.Body = &sizedBody{io.LimitedReader{R: r, N: resp.ContentLength}}
	}
	return resp, nil
}

// parsePlainResponse parses the status line and the header of a 200 with a Content-Length, or of a 204 without one.
// It returns nil for anything else.
func parsePlainResponse(head string) *http.Response {
	statusLine, fields, _ := strings.Cut(head, "\r\n")
	proto, status, _ := strings.Cut(statusLine, " ")
	if proto != "HTTP/1.1" || status != "200 OK" && status != "204 No Content" {
		return nil
	}
	header := parsePlainHeader(fields)
	if header == nil {
		return nil
	}
	resp := &http.Response{Status: status, Proto: proto, ProtoMajor: 1, ProtoMinor: 1, Header: header, Body: http.NoBody}
	switch lengths := header["Content-Length"]; {
	case status == "200 OK" && lengths != nil:
		length, err := strconv.ParseUint(lengths[0], 10, 63)
		if err != nil {
			return nil
		}
		resp.StatusCode = http.StatusOK
		resp.ContentLength = int64(length)
	case status == "204 No Content" && lengths == nil:
		resp.StatusCode = http.StatusNoContent
	default:
		return nil
	}
	return resp
}

// parsePlainHeader returns nil if a line is unusual, repeats a name, or has a name that net/http would interpret.
func parsePlainHeader(lines string) http.Header {
	count := strings.Count(lines, "\n") + 1
	header := make(http.Header, count)
	values := make([]string, count)
	for line := range strings.SplitSeq(lines, "\r\n") {
		name, value, ok := strings.Cut(line, ": ")
		if !ok || !isPlainField(Field{name, value}) {
			return nil
		}
		name = http.CanonicalHeaderKey(name)
		switch name {
		case "Connection", "Pragma", "Trailer", "Transfer-Encoding":
			return nil
		}
		values[0] = value
		header[name] = values[:1:1]
		values = values[1:]
	}
	if len(header) < count {
		return nil
	}
	return header
}

// sizedBody is a body of a known length. It returns io.EOF together with the last bytes, so that the connection is
// released even if the caller reads no further.
type sizedBody struct{ rest io.LimitedReader }

func (b *sizedBody) Read(p []byte) (int, error) {
	n, err := b.rest.Read(p)
	switch {
	case b.rest.N == 0:
		return n, io.EOF
	case err == io.EOF:
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

func (b *sizedBody) Close() error { return nil }

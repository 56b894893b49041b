package synchttp

import (
	"bufio"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

// FuzzReadResponse checks that the shortcut returns the same response as net/http, and consumes the same bytes.
func FuzzReadResponse(f *testing.F) {
	for _, status := range []string{"HTTP/1.1 200 OK", "HTTP/1.1 204 No Content", "HTTP/1.0 200 OK", "HTTP/1.1 304 Not Modified"} {
		for _, length := range []string{"0", "2", "02", "+2", "-1", "", "99", "9223372036854775808"} {
			f.Add(status + "\r\nContent-Length: " + length + "\r\n\r\nabc")
		}
		for _, line := range []string{
			`ETag: "x"`, "A: 1\r\na: 2", "A: 1\r\n folded: 2", "A:  1 ", "A: \t1", "A: ", "A:1", "A : 1", ": 1", "A: \x00", "A: é", "A: 1\n\nB: 2",
			"connection: close", "Transfer-Encoding: chunked", "Content-Length: 3", "Pragma: no-cache", "Trailer: A",
		} {
			f.Add(status + "\r\n" + line + "\r\n\r\nabc")
			f.Add(status + "\r\nContent-Length: 2\r\n" + line + "\r\n\r\nabc")
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			got := parseWith(readResponse, method, text)
			if want := parseWith(http.ReadResponse, method, text); !reflect.DeepEqual(got, want) {
				t.Errorf("the response %q to a %s:\ngot  %+v\nwant %+v", text, method, got, want)
			}
		}
	})
}

type parsed struct {
	resp       http.Response
	body, rest []byte
	err        error
}

func parseWith(read func(*bufio.Reader, *http.Request) (*http.Response, error), method, text string) parsed {
	r := bufio.NewReader(strings.NewReader(text))
	_, _ = r.Peek(1) // fills the buffer
	resp, err := read(r, &http.Request{Method: method})
	if err != nil {
		return parsed{err: err}
	}
	body, err := io.ReadAll(resp.Body)
	rest, _ := io.ReadAll(r)
	resp.Body, resp.Request = nil, nil
	return parsed{*resp, body, rest, err}
}

func TestUsualResponsesTakeTheShortcut(t *testing.T) {
	for _, head := range []string{
		"HTTP/1.1 200 OK\r\nETag: \"x\"\r\nLink: </buckets/b>; rel=\"up\"\r\nContent-Length: 1024",
		"HTTP/1.1 204 No Content\r\nX-Cartwheel-Receipt: replicas=2 n=3",
	} {
		if parsePlainResponse(head) == nil {
			t.Errorf("%q is not recognized as a plain response", head)
		}
	}
}

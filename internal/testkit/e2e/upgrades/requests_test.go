package upgrades

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// send sends a request with a text to addr. The headers are alternating names and values.
func send(addr, method, path, body string, headers ...string) (e2e.Response, error) {
	request, err := http.NewRequest(method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		return e2e.Response{}, err
	}

	request.Header.Set("Content-Type", "text/plain")
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}

	r, err := lab.HTTP.Do(request)
	if err != nil {
		return e2e.Response{}, err
	}
	defer r.Body.Close()

	read, err := io.ReadAll(r.Body)
	return e2e.Response{Status: r.StatusCode, Header: r.Header, Body: string(read)}, err
}

// sendWithFailover tries each address once, starting at the index first, until a node responds with a status other than 503.
func sendWithFailover(addrs []string, first int, method, path, body string) (e2e.Response, error) {
	var errs error
	for i := range addrs {
		r, err := send(addrs[(first+i)%len(addrs)], method, path, body)
		if err == nil && r.Status != http.StatusServiceUnavailable {
			return r, nil
		}

		if err == nil {
			err = fmt.Errorf("%d: %s", r.Status, r.Body)
		}
		errs = errors.Join(errs, err)
	}
	return e2e.Response{}, errs
}

// mustSend sends a request to a node, and fails the test unless the response has the status.
func mustSend(t *testing.T, n *e2e.Node, status int, method, path, body string, headers ...string) e2e.Response {
	t.Helper()
	r, err := send(n.HTTP, method, path, body, headers...)
	if err != nil || r.Status != status {
		t.Fatalf("%s %s at %s: %d %s (%v), want %d", method, path, n.Name, r.Status, r.Body, err, status)
	}
	return r
}

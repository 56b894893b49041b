package nodetest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Feed is the open response of a change feed.
type Feed struct {
	t      *testing.T
	Header http.Header
	body   io.ReadCloser
	lines  *bufio.Reader
	Cancel context.CancelFunc
}

// Await returns the next line that contains all the texts, and fails the test if none arrives within the timeout.
func (f *Feed) Await(timeout time.Duration, texts ...string) string {
	f.t.Helper()
	defer time.AfterFunc(timeout, f.Cancel).Stop()
	for skipped := ""; ; {
		line, err := f.lines.ReadString('\n')
		if err != nil {
			f.t.Fatalf("no line with %q arrived within %v: %v\n%s", texts, timeout, err, skipped)
		}
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			return line
		}
		skipped += fmt.Sprintf("%.400s", line)
	}
}

// rest returns the rest of a response, which must end cleanly within a minute.
func (f *Feed) rest() string {
	f.t.Helper()
	defer time.AfterFunc(time.Minute, f.Cancel).Stop()
	b, err := io.ReadAll(f.lines)
	Must(f.t, err)
	return string(b)
}

// WantEnd fails the test unless the response ends with an error that has the status and contains the text.
func (f *Feed) WantEnd(timeout time.Duration, status int, text string) {
	f.t.Helper()
	f.Await(timeout, `{"error":"`, text, fmt.Sprintf(`","status":%d}`, status))
	if rest := strings.TrimSpace(f.rest()); rest != "" {
		f.t.Errorf("the feed continues after its error: %.400s", rest)
	}
}

// OpenFeed sends a request for a feed, and fails the test unless the status is 200.
func (m *Node) OpenFeed(method, path string, headers ...string) *Feed {
	t := m.Env.T
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	req, err := http.NewRequestWithContext(ctx, method, "http://"+m.Self().HTTP+path, nil)
	Must(t, err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	// Without "Connection: close", the request stays on the fast path.
	transport := m.Env.HTTP.Transport.(*http.Transport).Clone()
	transport.DisableKeepAlives = false
	resp, err := transport.RoundTrip(req)
	Must(t, err)
	f := &Feed{t, resp.Header, resp.Body, bufio.NewReader(resp.Body), func() { cancel(); transport.CloseIdleConnections() }}
	t.Cleanup(f.Cancel)
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %d %s", method, path, resp.StatusCode, f.rest())
	}
	return f
}

var cursorPattern = regexp.MustCompile(`"cursor":"([\w-]+)"`)

// LastCursor returns the last cursor in the body of a feed.
func LastCursor(t *testing.T, body string) string {
	t.Helper()
	found := cursorPattern.FindAllStringSubmatch(body, -1)
	if found == nil {
		t.Fatalf("the feed has no cursor: %.400s", body)
	}
	return found[len(found)-1][1]
}

package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const clientsPage = "docs/develop/clients.md"

// TestGoProgram runs the manual's Go program against a key with siblings. The first attempt of
// the write is stored but its response is lost, and the second attempt is refused with 503. The key must end up with a single
// value, which requires the right context and the same request id on every attempt.
func TestGoProgram(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	program := codeBlock(t, clientsPage, "go")
	var puts atomic.Int32
	for i, port := range []string{"8098", "8108", "8118"} {
		program = strings.ReplaceAll(program, "http://127.0.0.1:"+port, faultyProxy(t, d.HTTPAddr(i), &puts))
	}
	file := filepath.Join(t.TempDir(), "main.go")
	e2e.WriteFile(t, file, program)
	key := "http://" + d.HTTPAddr(0) + "/buckets/carts/keys/erin"
	putSibling(t, key, "bread milk")
	putSibling(t, key, "eggs milk")

	cmd := exec.CommandContext(t.Context(), "go", "run", "-trimpath", "-tags", "nethttpomithttp2", file, "tea")
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	cmd.Dir = lab.Root
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "tea") {
		t.Fatalf("the program failed: %v\n%s", err, out)
	}

	body, err := lab.Get(key + "?format=json&r=all")
	var found struct{ Value string }
	if err != nil || json.Unmarshal(body, &found) != nil || found.Value != "bread eggs milk tea" || puts.Load() < 3 {
		t.Errorf("after %d attempts the key has %s (error: %v), want one merged value after 3 attempts", puts.Load(), body, err)
	}
}

func TestReadmeQuotesTheGoProgram(t *testing.T) {
	t.Parallel()
	normalizeSpace := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	if excerpt := codeBlock(t, "README.md", "go"); !strings.Contains(normalizeSpace(codeBlock(t, clientsPage, "go")), normalizeSpace(excerpt)) {
		t.Errorf("these lines of the README are not part of the tested program in %s:\n%s", clientsPage, excerpt)
	}
}

// codeBlock returns the first code block of a page in the given language.
func codeBlock(t *testing.T, page, language string) string {
	t.Helper()
	match := regexp.MustCompile("(?s)\n```" + language + "\n(.+?\n)```").FindStringSubmatch(lab.ReadFile(t, page))
	if match == nil {
		t.Fatalf("%s has no code block in %s", page, language)
	}
	return match[1]
}

// faultyProxy starts a proxy for a node and returns its URL. The proxies that share a counter lose the response to the first
// PUT, and refuse the second PUT with 503.
func faultyProxy(t *testing.T, node string, puts *atomic.Int32) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			switch puts.Add(1) {
			case 1:
				proxy.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler) // This closes the connection without a response.
			case 2:
				http.Error(w, "busy", http.StatusServiceUnavailable)
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// putSibling writes a value without a context.
func putSibling(t *testing.T, key, value string) {
	t.Helper()
	response, err := http.Post(key+"?w=all", "text/plain", strings.NewReader(value))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusNoContent {
		t.Fatalf("write %s: %s %s (error: %v)", key, response.Status, body, err)
	}
}

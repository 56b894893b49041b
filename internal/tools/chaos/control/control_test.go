package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// fakeController records the requests that it receives, and reports a fixed state.
type fakeController struct {
	mu       sync.Mutex
	state    State
	requests []string
	refuse   string // an operation that is rejected for n1
}

func (f *fakeController) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Server", ServerHeader)
	if r.Method == http.MethodGet && r.URL.Path == "/chaos" {
		_ = json.NewEncoder(w).Encode(f.state) // the client may have disconnected
		return
	}
	body, _ := io.ReadAll(r.Body)
	operation := strings.TrimPrefix(r.URL.Path, "/chaos/")
	f.requests = append(f.requests, operation+" "+string(body))
	if operation == f.refuse && strings.Contains(string(body), `"n1"`) {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"error":"n1 is not paused"}`)
	}
}

func startTestServer(t *testing.T, h http.Handler) *Client {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	c, err := New(srv.URL + "/")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestRestore(t *testing.T) {
	f := &fakeController{refuse: "resume", state: State{Nodes: []Node{{Name: "n1", State: Paused}, {Name: "n2", State: Running}, {Name: "n3", State: Dead}}}}
	c := startTestServer(t, f)
	err := c.Restore(t.Context())
	refusal, ok := errors.AsType[*Error](err)
	if !ok || refusal.Status != http.StatusConflict || refusal.Text != "n1 is not paused" {
		t.Errorf("the refusal is %v", err)
	}
	if want := []string{`heal {"keep_delays":true}`, `resume {"node":"n1"}`, `start {"node":"n3"}`}; !slices.Equal(f.requests, want) {
		t.Errorf("requests %q, want %q", f.requests, want)
	}
	f.refuse = ""
	if err := c.Restore(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestRequests(t *testing.T) {
	f := &fakeController{state: State{Nodes: []Node{{Name: "n1", State: Running, PID: 7, HTTP: "h:1", Peer: "h:2"}}, Cuts: []Cut{{From: "n1", To: "n2"}}}}
	c := startTestServer(t, f)
	for _, step := range []struct {
		operation string
		request   Request
		want      string
	}{
		{"kill", Request{Node: "n1"}, `kill {"node":"n1"}`},
		{"cut", Request{From: "n1", To: "n2"}, `cut {"from":"n1","to":"n2"}`},
		{"cut", Request{From: "n1", To: "n2", OneWay: true}, `cut {"from":"n1","to":"n2","oneway":true}`},
		{"heal", Request{}, `heal {}`},
	} {
		if err := c.Do(t.Context(), step.operation, step.request); err != nil || f.requests[len(f.requests)-1] != step.want {
			t.Errorf("%v, %q, want %q", err, f.requests, step.want)
		}
	}
	s, err := c.State(t.Context())
	if err != nil || !slices.Equal(s.Nodes, f.state.Nodes) || !slices.Equal(s.Cuts, f.state.Cuts) {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestErrors(t *testing.T) {
	for _, address := range []string{"", "localhost:1", "https://h:1", "http://", "http://h:x", "\x00"} {
		if _, err := New(address); err == nil || !strings.Contains(err.Error(), "use http://HOST:PORT") {
			t.Errorf("%q: %v", address, err)
		}
	}
	respondWith := func(status int, server, body string) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Server", server)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		})
	}
	for body, h := range map[string]http.Handler{
		"is not the chaos controller of \"cartwheel dev": respondWith(404, "other", ""),
		"responded with status 500: no JSON":             respondWith(500, ServerHeader, " no JSON\n"),
		"responded with status 500: words":               respondWith(500, ServerHeader, `{"error":"words"}`),
		"parse the response from":                        respondWith(200, ServerHeader, "no JSON"),
		"unexpected end of JSON":                         respondWith(200, ServerHeader, `{"nodes":[`+strings.Repeat(" ", maxResponseBytes)+`]}`),
	} {
		if _, err := startTestServer(t, h).State(t.Context()); err == nil || !strings.Contains(strings.Replace(err.Error(), "but is not", "is not", 1), body) {
			t.Errorf("%v, want %s", err, body)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := startTestServer(t, &fakeController{}).Do(ctx, "heal", Request{}); !errors.Is(err, ErrNoResponse) || !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context: %v", err)
	}
}

package clients

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// language describes how to start the driver of one client. A driver program gets the endpoints as its arguments. It reads one
// request per line from its standard input, calls the client, and prints one reply. The Go driver runs inside the test.
type language struct {
	name        string
	interpreter string
	program     string // relative to the root of the repository
	flags       []string
}

var languages = []language{
	{name: "go"},
	{name: "python", interpreter: "python3", program: "clients/python/tests/driver.py"},
	{name: "asyncio", interpreter: "python3", program: "clients/python/tests/driver.py", flags: []string{"--asyncio"}},
	{name: "javascript", interpreter: "node", program: "clients/js/test/driver.js"},
}

// request is one call of a client. goDriver.execute defines the operations.
type request struct {
	Op          string   `json:"op"`
	Type        string   `json:"type"`
	Bucket      string   `json:"bucket"`
	Key         string   `json:"key,omitempty"`
	Keys        []string `json:"keys,omitempty"`
	Value       string   `json:"value,omitempty"`
	IfAbsent    bool     `json:"if_absent,omitempty"`
	RequestID   string   `json:"request_id,omitempty"`
	Consistency string   `json:"consistency,omitempty"`
	R           string   `json:"r,omitempty"`
	W           string   `json:"w,omitempty"`
	Since       string   `json:"since,omitempty"`
	TTLMillis   int      `json:"ttl_ms,omitempty"`
}

// reply is the result of a request.
type reply struct {
	Values   []string `json:"values"`
	Keys     []string `json:"keys"`
	Key      string   `json:"key"`
	Cursor   string   `json:"cursor"`
	CaughtUp bool     `json:"caught_up"`
	Token    uint64   `json:"token,string"`
	Held     bool     `json:"held"`

	Error     string `json:"error"` // one of the results of errorKind
	Message   string `json:"message"`
	RequestID string `json:"request_id"`
}

// driver controls one client, which uses one bucket name in all bucket types.
type driver struct {
	t      *testing.T
	bucket string
	send   func(request) reply
}

// startDriver starts a client that runs until the end of the test.
func (l language) startDriver(t *testing.T, bucket string, endpoints []string) *driver {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	t.Cleanup(cancel)
	if l.interpreter == "" {
		g := &goDriver{t: t, ctx: ctx, client: newGoClient(t, endpoints)}
		return &driver{t: t, bucket: bucket, send: g.send}
	}
	cmd := exec.CommandContext(ctx, l.interpreter, slices.Concat([]string{filepath.Join(lab.Root, l.program)}, l.flags, endpoints)...)
	cmd.Env = clientEnvironment()
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The error only says that the end of the test has killed the program.
	requests, replies := json.NewEncoder(stdin), json.NewDecoder(stdout)
	return &driver{t: t, bucket: bucket, send: func(req request) (r reply) {
		must(t, requests.Encode(req))
		if err := replies.Decode(&r); err != nil {
			t.Fatalf("read the driver's reply to %+v: %v", req, err)
		}
		return r
	}}
}

// clientEnvironment lets Python import the client from the repository, without writing files there.
func clientEnvironment() []string {
	return append(lab.Environment(), "PYTHONPATH="+filepath.Join(lab.Root, "clients/python/src"), "PYTHONDONTWRITEBYTECODE=1")
}

// try returns the reply to a request, which may be an error.
func (d *driver) try(req request) reply {
	req.Bucket = d.bucket
	if req.Type == "" {
		req.Type = "default"
	}
	return d.send(req)
}

// do returns the reply to a request that must succeed.
func (d *driver) do(req request) reply {
	d.t.Helper()
	return d.expectError("", req)
}

// expectError returns the reply to a request that must fail with the given kind of error.
func (d *driver) expectError(kind string, req request) reply {
	d.t.Helper()
	r := d.try(req)
	if r.Error != kind {
		d.t.Fatalf("the request %+v has the error %q, want %q: %+v", req, r.Error, kind, r)
	}
	return r
}

// catchUp reads the feed until it has caught up, and returns the keys of its events and the last cursor.
func (d *driver) catchUp() (keys []string, cursor string) {
	d.t.Helper()
	for {
		r := d.do(request{Op: "next"})
		if r.CaughtUp {
			return keys, r.Cursor
		}
		if r.Key != "" {
			keys = append(keys, r.Key)
		}
	}
}

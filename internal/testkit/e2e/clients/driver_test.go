package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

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

// request is one call of a client. goDriver.execute defines the operations. An empty field leaves the client's default.
type request struct {
	Op             string `json:"op"`
	Type           string `json:"type,omitempty"`
	Bucket         string `json:"bucket,omitempty"`
	Key            string `json:"key,omitempty"`
	DeadlineMillis int    `json:"deadline_ms,omitempty"`

	// Python and JavaScript pass these options to the bucket.
	Consistency string `json:"consistency,omitempty"`
	R           string `json:"r,omitempty"`
	W           string `json:"w,omitempty"`
	Resolve     string `json:"resolve,omitempty"`
	Merge       bool   `json:"merge,omitempty"` // sort the siblings, and join them with "+"

	// These fields belong to writes.
	Value     string            `json:"value,omitempty"`
	JSON      json.RawMessage   `json:"json,omitempty"` // replaces Value
	Context   *string           `json:"context,omitempty"`
	IfAbsent  bool              `json:"if_absent,omitempty"`
	IfVersion *uint64           `json:"if_version,omitempty,string"`
	RequestID string            `json:"request_id,omitempty"`
	TTLMillis int               `json:"ttl_ms,omitempty"` // may be never
	Meta      map[string]string `json:"meta,omitempty"`
	Batch     []request         `json:"batch,omitempty"`

	// These fields belong to lists, queries and feeds. A query matches the term Value, or the range from Value to End.
	Prefix       string `json:"prefix,omitempty"`
	Start        string `json:"start,omitempty"`
	Limit        int    `json:"limit,omitempty"`
	Page         bool   `json:"page,omitempty"` // read one page instead of iterating
	Continuation string `json:"continuation,omitempty"`
	Index        string `json:"index,omitempty"`
	End          string `json:"end,omitempty"`
	AllowEmpty   bool   `json:"allow_empty,omitempty"`
	Partial      bool   `json:"partial,omitempty"`
	Since        string `json:"since,omitempty"`

	Pointers   []string       `json:"pointers,omitempty"`
	Properties map[string]any `json:"properties,omitempty"`

	// These fields belong to the operation "connect", which replaces the driver's client.
	Endpoint      string `json:"endpoint,omitempty"`
	Token         string `json:"token,omitempty"`
	AllowInsecure bool   `json:"allow_insecure,omitempty"`
}

// never is the TTLMillis that clears an expiry time.
const never = -1

// reply is the result of a request. It shows a value that is not text as compact JSON.
type reply struct {
	// These fields describe one key.
	Key       string            `json:"key"`
	Values    []string          `json:"values"`
	Context   *string           `json:"context"` // also set by an unknown outcome
	Version   uint64            `json:"version,string"`
	Meta      map[string]string `json:"meta"`
	Expires   time.Time         `json:"expires"`
	RefreshAt time.Time         `json:"refresh_at"`

	Found   bool    `json:"found"`   // a delete has found a value
	Count   *int64  `json:"count"`   // a counter's total, or the number of keys
	Changes int     `json:"changes"` // how often an update has called its function, even if the update failed
	Results []reply `json:"results"` // the results of a batch, which may be errors

	Keys         []string       `json:"keys"` // Results has their entries, if the request has asked for values
	Continuation *string        `json:"continuation"`
	Gaps         []int          `json:"gaps"` // the partitions; a page with gaps has the error "partial" in every language
	Cursor       string         `json:"cursor"`
	CaughtUp     bool           `json:"caught_up"`
	Properties   map[string]any `json:"properties"`
	Token        uint64         `json:"token,string"`
	Held         bool           `json:"held"`

	Error     string `json:"error"` // one of the results of errorKind
	Message   string `json:"message"`
	Status    int    `json:"status"` // the HTTP status of the error "rejected"
	RequestID string `json:"request_id"`
}

func (r request) String() string { return toJSON(r) }
func (r reply) String() string   { return toJSON(r) }

// toJSON returns the start of a value's JSON encoding, for the message of a test.
func toJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%.1500s", text)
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
	interpreter := l.interpreter
	if interpreter == "python3" {
		interpreter = e2e.RequirePython(t)
	}
	cmd := exec.CommandContext(ctx, interpreter, slices.Concat([]string{filepath.Join(lab.Root, l.program)}, l.flags, endpoints)...)
	cmd.Env = lab.ClientEnvironment()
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

// try returns the reply to a request, which may be an error.
func (d *driver) try(req request) reply {
	req.Bucket = d.bucket
	return d.send(req).firstError()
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

// doBatch returns the results of a batch whose operations must all succeed.
func (d *driver) doBatch(bucketType string, operations ...request) []reply {
	d.t.Helper()
	return d.do(batch(bucketType, operations...)).Results
}

func batch(bucketType string, operations ...request) request {
	return request{Op: "batch", Type: bucketType, Batch: operations}
}

// firstError returns the reply with the first error of its batch, if there is one.
func (r reply) firstError() reply {
	for _, result := range r.Results {
		if result.Error != "" {
			result.Results = r.Results
			return result
		}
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

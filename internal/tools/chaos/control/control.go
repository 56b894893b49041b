// Package control is the client of the control that "cartwheel dev --chaos" serves: it breaks the
// nodes of that cluster and the links between them, and brings them back.
//
// # Model
//
// GET /chaos returns a [State]; POST /chaos/OPERATION with a [Request] changes it, and returns when
// the change is in force. Both sides use the types of this package. The control is told from other
// servers by the Server header of its answers.
//
// # Promises
//
// A nil error means that the operation was carried out. After any other error but [*Error] it may
// have been, or may yet be; [Client.Restore] brings everything back in either case.
//
// # Bounds and concurrency
//
// Each request ends within [Within]; an answer longer than 1 MiB is cut off and cannot be read. A
// Client is safe for concurrent use; the control does one operation after the other.
//
//	c, err := control.New("http://127.0.0.1:8107")
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	err = c.Do(ctx, "kill", control.Request{Node: "n2"})
package control

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// Server is the Server header of the control's answers.
const Server = "cartwheel-chaos"

// The states of a node.
const (
	Running = "running"
	Paused  = "paused"
	Dead    = "dead"
)

const (
	// Within bounds one request: a node may take its time to stop and to start, and there may be an
	// operation before.
	Within = time.Minute
	// maxAnswer bounds an answer in memory.
	maxAnswer = 1 << 20
)

// State is what the control says of the cluster.
type State struct {
	Nodes []Node `json:"nodes"` // n1, n2, ...
	Cuts  []Cut  `json:"cuts"`

	Latency string     `json:"latency,omitempty"` // the preset, one of [Presets]; empty if there is none
	Delays  []Link     `json:"delays,omitempty"`  // what the delay operation has added to the preset
	Slow    []SlowNode `json:"slow,omitempty"`    // what the slow operation has added to the preset
	Links   []Link     `json:"links"`             // the sum of all three, for each pair of nodes where it is above zero
}

// Node is one node of the cluster.
type Node struct {
	Name  string `json:"name"`
	State string `json:"state"`          // Running, Paused or Dead
	PID   int    `json:"pid,omitempty"`  // absent if dead
	HTTP  string `json:"http"`           // host:port
	Peer  string `json:"peer"`           // host:port
	TLS   bool   `json:"tls,omitempty"`  // clients need https
	Site  int    `json:"site,omitempty"` // 1 to 3 with a latency preset; see [Site]
}

// URL returns where clients reach the node.
func (n Node) URL() string {
	if n.TLS {
		return "https://" + n.HTTP
	}
	return "http://" + n.HTTP
}

// Cut is one direction in which nothing passes.
type Cut struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// Request has the fields of all operations; each takes its own: kill, stop, wipe, start, restart,
// pause and resume a node, cut two nodes, heal none; add starts a new node, and remove says that one is to go.
// The delay operation takes From, To, Delay and Jitter, slow takes Node, Delay and Jitter, and latency takes Latency.
type Request struct {
	Node   string `json:"node,omitempty"`
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
	OneWay bool   `json:"oneway,omitempty"`
	Weight int    `json:"weight,omitempty"` // of a node that is added

	Delay      string `json:"delay,omitempty"`       // a round-trip time such as "20ms"; "0" removes the delay
	Jitter     string `json:"jitter,omitempty"`      // optional; see [ParseDelay]
	Latency    string `json:"latency,omitempty"`     // a preset, or [NoPreset]
	KeepDelays bool   `json:"keep_delays,omitempty"` // makes heal end only the cuts
}

var (
	// ErrNoAnswer is a control that could not be reached, or broke off.
	ErrNoAnswer = errors.New("no response from the chaos controller")
	// ErrOther is an answer of something else.
	ErrOther = errors.New(`not the chaos controller of "cartwheel dev --chaos"`)
)

// Error is an operation that the control refused, or that failed.
type Error struct {
	Status int
	Text   string
	url    string
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s responded with status %d: %s", e.url, e.Status, e.Text)
}

// Client talks to one control. Make it with New.
type Client struct {
	base *url.URL
	http *http.Client
}

// New returns a client of the control at the URL, http://HOST:PORT. It connects to nothing yet.
func New(address string) (*Client, error) {
	base, err := url.Parse(address)
	if err != nil || base.Scheme != "http" || base.Host == "" {
		return nil, fmt.Errorf("invalid chaos controller URL %q; use http://HOST:PORT", address)
	}
	// No proxy: it is on this machine.
	return &Client{base: base, http: &http.Client{Timeout: Within, Transport: &http.Transport{}}}, nil
}

// Close drops the idle connections. It may be called twice.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// State returns the state of the cluster.
func (c *Client) State(ctx context.Context) (s State, err error) {
	raw, err := c.Raw(ctx)
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(raw, &s); err != nil {
		return s, fmt.Errorf("parse the response from %s: %w", c.base.JoinPath("chaos"), err)
	}
	return s, nil
}

// Raw returns the state as JSON, with fields that this build may not know.
func (c *Client) Raw(ctx context.Context) ([]byte, error) {
	return c.exchange(ctx, http.MethodGet, c.base.JoinPath("chaos"), nil)
}

// Do carries out an operation and blocks until it is in force.
func (c *Client) Do(ctx context.Context, operation string, r Request) error {
	body, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the request: %w", err)
	}
	_, err = c.exchange(ctx, http.MethodPost, c.base.JoinPath("chaos", operation), body)
	return err
}

// HealCuts ends all cuts and keeps the delays.
func (c *Client) HealCuts(ctx context.Context) error {
	err := c.Do(ctx, "heal", Request{KeepDelays: true})
	if refused, ok := errors.AsType[*Error](err); ok && refused.Status == http.StatusBadRequest {
		// The control of an earlier release refuses the field. It has no delays that could be lost.
		return c.Do(ctx, "heal", Request{})
	}
	return err
}

// Restore ends all cuts, resumes every paused node and starts every dead one. It keeps the delays. It continues after
// an error, and returns all errors.
func (c *Client) Restore(ctx context.Context) error {
	err := c.HealCuts(ctx)
	state, stateErr := c.State(ctx)
	err = errors.Join(err, stateErr)
	for _, n := range state.Nodes {
		if operation := map[string]string{Paused: "resume", Dead: "start"}[n.State]; operation != "" {
			err = errors.Join(err, c.Do(ctx, operation, Request{Node: n.Name}))
		}
	}
	return err
}

// exchange returns the body of an answer with status 200.
func (c *Client) exchange(ctx context.Context, method string, target *url.URL, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create the request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	var answer []byte
	if err == nil {
		defer resp.Body.Close()
		answer, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	if resp.Header.Get("Server") != Server {
		return nil, fmt.Errorf("%s responded with status %d, but is %w", c.base, resp.StatusCode, ErrOther)
	}
	if resp.StatusCode == http.StatusOK {
		return answer, nil
	}
	refusal := &Error{Status: resp.StatusCode, Text: string(bytes.TrimSpace(answer)), url: target.String()}
	var said struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(answer, &said) == nil && said.Error != "" {
		refusal.Text = said.Error
	}
	return nil, refusal
}

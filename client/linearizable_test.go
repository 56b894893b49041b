package client_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

var registerKey = client.Key{Type: "consistent", Bucket: "b", Key: "k"}

// registerNode is a fake node with one linearizable key.
type registerNode struct {
	mu      sync.Mutex
	value   string // empty if the key has no value
	version uint64
	expires time.Time
	applied map[string]uint64 // the versions of the applied writes, by id
	// faults has one entry for each of the next writes: "lost" applies the write and reports an unknown
	// outcome, "broken" applies it and breaks the connection, "overtaken" lets another write come first, and
	// "unknown", "not-applied" and "forgotten" only report that failure.
	faults   []string
	hang     bool     // writes get no response
	attempts []string // the header X-Cartwheel-Attempt of each write
}

// withRegister runs a test with a fake clock, and with a client for a new registerNode.
func withRegister(t *testing.T, test func(*testing.T, *registerNode, *client.Client)) {
	synctest.Test(t, func(t *testing.T) {
		n := &registerNode{version: 100, applied: map[string]uint64{}}
		test(t, n, pipeClient(t, n.ServeHTTP))
	})
}

func pipeClient(t *testing.T, h http.HandlerFunc) *client.Client {
	var network pipeNet
	t.Cleanup(network.serve("n1:8098", h))
	httpClient, closeIdle := network.client()
	t.Cleanup(closeIdle)
	return newClient(t, client.Config{Endpoints: []string{"n1:8098"}, HTTPClient: httpClient})
}

// do runs f while no request is being served.
func (n *registerNode) do(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *registerNode) inject(faults string) { n.do(func() { n.faults = strings.Fields(faults) }) }

func (n *registerNode) state() (value string, version uint64) {
	n.do(func() { value, version = n.value, n.version })
	return value, version
}

func (n *registerNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)                                 // A truncated body fails the test's assertions.
	if !strings.HasSuffix(r.URL.Path, "/keys/"+registerKey.Key) { // A lock must work without the key of its reservation.
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	n.mu.Lock()
	if n.hang && r.Method == http.MethodPost {
		n.mu.Unlock()
		<-r.Context().Done()
		return
	}
	defer n.mu.Unlock()
	if !n.expires.IsZero() && !time.Now().Before(n.expires) {
		n.value = ""
	}
	respond := func(status int, version uint64, outcome string) {
		w.Header().Set("X-Cartwheel-Receipt", "replicas=2 consistency=linearizable")
		if version != 0 {
			w.Header().Set("X-Cartwheel-Version", fmt.Sprint(version))
		}
		if outcome != "" {
			w.Header().Set("X-Cartwheel-Outcome", outcome)
		}
		if status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", "1")
		}
		w.WriteHeader(status)
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		if n.value == "" {
			respond(404, 0, "")
			return
		}
		w.Header().Set("X-Riak-Vclock", "c")
		respond(200, n.version, "")
		fmt.Fprint(w, n.value)
		return
	}
	n.attempts = append(n.attempts, r.Header.Get("X-Cartwheel-Attempt"))
	var fault string
	if len(n.faults) > 0 {
		fault, n.faults = n.faults[0], n.faults[1:]
	}
	if fault == "overtaken" {
		n.value, n.version = n.value+"o", n.version+1
	}
	current := n.version
	if n.value == "" {
		current = 0
	}
	id, match, absent := r.Header.Get("Idempotency-Key")+r.Header.Get("X-Cartwheel-Request-Id"), r.Header.Get("If-Match"), r.Header.Get("If-None-Match")
	switch {
	case match+absent != "" && r.URL.Query().Get("consistency") != "linearizable", r.Header.Get("X-Riak-Vclock") != "":
		respond(400, 0, "")
	case fault == "unknown" || fault == "not-applied":
		respond(503, 0, fault)
	case fault == "forgotten":
		respond(409, 0, "unknown")
	case n.applied[id] != 0:
		respond(204, n.applied[id], "")
	case absent == "*" && current != 0, match != "" && match != strconv.Quote(fmt.Sprint(current)):
		respond(412, current, "not-applied")
	default:
		n.version++
		n.value, n.expires, n.applied[id] = string(body), time.Time{}, n.version
		if ttl, err := time.ParseDuration(r.Header.Get("X-Cartwheel-Expires")); err == nil {
			n.expires = time.Now().Add(ttl)
		}
		switch fault {
		case "lost":
			respond(503, 0, "unknown")
		case "broken":
			panic(http.ErrAbortHandler)
		default:
			respond(204, n.version, "")
		}
	}
}

func TestVersionConditions(t *testing.T) {
	withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
		put := func(conditions client.Conditions) (*client.Object, error) {
			return c.Put(t.Context(), registerKey, client.Value{Body: []byte("v")}, client.PutOptions{Conditions: conditions})
		}
		if obj, err := put(client.Conditions{IfAbsent: true}); err != nil || obj.Version != 101 {
			t.Fatalf("create: %+v, %v", obj, err)
		}
		for _, conditions := range []client.Conditions{{IfAbsent: true}, {IfVersion: new(uint64(100))}} {
			_, err := put(conditions)
			if failed, ok := errors.AsType[*client.ConditionError](err); !ok || failed.Version != 101 || !errors.Is(err, client.ErrPrecondition) {
				t.Errorf("%+v: %v", conditions, err)
			}
		}
		if _, err := put(client.Conditions{IfAbsent: true, IfVersion: new(uint64(101))}); !errors.Is(err, client.ErrBadRequest) {
			t.Errorf("contradictory conditions: %v", err)
		}
		if receipt, err := c.Delete(t.Context(), registerKey, client.DeleteOptions{}); err != nil || receipt.Version != 102 {
			t.Errorf("an unconditional delete: %+v, %v", receipt, err)
		}
	})
}

func TestOutcomeOfLinearizableWrite(t *testing.T) {
	for _, test := range []struct{ faults, want, attempts string }{
		{"lost unknown", "applied", ",2,3"},
		{"broken", "applied", ",2"},
		{"not-applied", "not applied", ""},
		{"lost not-applied not-applied not-applied", "unknown", ",2,3,4"},
		{"broken not-applied not-applied not-applied", "unknown", ",2,3,4"},
		{"lost forgotten", "forgotten", ",2"},
		{"forgotten", "forgotten", ""},
	} {
		withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
			n.inject(test.faults)
			_, err := c.Put(t.Context(), registerKey, client.Value{Body: []byte("v")}, client.PutOptions{RequestID: client.NewRequestID()})
			var got []string
			if err == nil {
				got = append(got, "applied")
			}
			if e, ok := errors.AsType[*client.QuorumError](err); ok && e.NotApplied {
				got = append(got, "not applied")
			}
			if e, ok := errors.AsType[*client.IndeterminateError](err); ok && e.Linearizable {
				got = append(got, map[bool]string{false: "unknown", true: "forgotten"}[e.Forgotten])
			}
			n.do(func() {
				if !slices.Equal(got, []string{test.want}) || strings.Join(n.attempts, ",") != test.attempts || len(n.applied) > 1 {
					t.Errorf("%s: got %q (%v) after the attempts %q, want %s", test.faults, got, err, n.attempts, test.want)
				}
			})
		})
	}
}

func TestAtomicUpdate(t *testing.T) {
	withRegister(t, func(t *testing.T, n *registerNode, c *client.Client) {
		update := func() error {
			_, err := c.Update(t.Context(), registerKey, func(v client.Value, _ bool) (client.Value, error) {
				v.Body = append(v.Body, 'u')
				return v, nil
			}, client.UpdateOptions{})
			return err
		}
		n.inject(strings.Repeat("overtaken ", 12) + "lost")
		if err := update(); err != nil {
			t.Errorf("with more conflicts than an ordinary bucket allows: %v", err)
		}
		n.inject("lost unknown unknown unknown")
		if err := update(); !errors.As(err, new(*client.IndeterminateError)) {
			t.Errorf("after an unknown outcome: %v", err)
		}
		if value, _ := n.state(); value != strings.Repeat("o", 12)+"uu" {
			t.Errorf("the value is %q", value)
		}
	})
}

func TestLinearizableBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := pipeClient(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // A truncated body fails the assertions.
			isRetry := r.Header.Get("X-Cartwheel-Attempt") == "2"
			for lines := bufio.NewScanner(strings.NewReader(string(body))); lines.Scan(); {
				var line map[string]string
				if err := json.Unmarshal(lines.Bytes(), &line); err != nil || r.URL.Query().Get("consistency") != "linearizable" {
					t.Errorf("%s: %v", r.URL, err)
				}
				result := `503,"outcome":"unknown"`
				switch {
				case line["if_match"] == "7":
					result = `412,"outcome":"not-applied","version":"8"`
				case line["key"] == "down", isRetry && line["key"] == "unsettled":
					result = `503,"outcome":"not-applied"`
				case isRetry && line["if_none_match"] == "*":
					result = `204,"version":"9"`
				}
				fmt.Fprintf(w, `{"key":%q,"status":%s}`+"\n", line["key"], result)
			}
		})
		got, err := c.BatchDo(t.Context(), client.Bucket{Type: "consistent", Name: "b"}, []client.BatchOp{
			{Kind: client.BatchPut, Key: "followed", IfAbsent: true},
			{Kind: client.BatchDelete, Key: "followed", IfVersion: new(uint64(7))},
			{Kind: client.BatchPut, Key: "settled", IfAbsent: true},
			{Kind: client.BatchPut, Key: "unsettled"},
			{Kind: client.BatchPut, Key: "down"},
		}, client.BatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		failed, _ := errors.AsType[*client.ConditionError](got[1].Err)
		down, _ := got[4].Err.(*client.QuorumError)
		unknown := new(*client.IndeterminateError)
		if !errors.As(got[0].Err, unknown) || failed == nil || failed.Version != 8 || got[2].Err != nil || got[2].Object.Version != 9 ||
			!errors.As(got[3].Err, unknown) || down == nil || !down.NotApplied {
			t.Errorf("got %+v", got)
		}
	})
}

package check

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/tools/chaos/control"
)

// fakeControl is a chaos controller that only records the requests and the resulting state.
type fakeControl struct {
	mu       sync.Mutex
	requests []string
	down     map[string]bool // killed or stopped
	paused   map[string]bool
	cuts     int
	broken   bool   // respond with 500 to requests that inject a fault
	onKill   func() // optional; called when a node is killed or stopped

	delaysRemoved bool // whether a heal request removed the user's delays
}

func (c *fakeControl) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.Header().Set("Server", control.ServerHeader)
	if r.Method == http.MethodGet && r.URL.Path == "/chaos" {
		state := func(n string) string {
			return map[bool]string{true: "dead"}[c.down[n]] + map[bool]string{true: "paused"}[c.paused[n]]
		}
		fmt.Fprintf(w, `{"nodes":[{"name":"n2","state":"%s"},{"name":"n1","state":"%s"},{"name":"n3","state":"%s"}],"cuts":[]}`, state("n2"), state("n1"), state("n3"))
		return
	}
	var body struct {
		Node, From, To string
		Oneway         bool
		KeepDelays     bool `json:"keep_delays"`
	}
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil || r.Method != http.MethodPost {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	action := strings.TrimPrefix(r.URL.Path, "/chaos/")
	c.requests = append(c.requests, strings.TrimSpace(fmt.Sprintf("%s %s%s %s", action, body.Node, body.From, body.To)))
	if c.broken && action != "heal" && action != "resume" && action != "start" {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	switch action {
	case "kill", "stop":
		c.down[body.Node] = true
		if c.onKill != nil {
			c.onKill()
		}
	case "start":
		if !c.down[body.Node] {
			w.WriteHeader(http.StatusConflict)
			return
		}
		delete(c.down, body.Node)
	case "restart":
	case "pause":
		c.paused[body.Node] = true
	case "resume":
		if !c.paused[body.Node] {
			w.WriteHeader(http.StatusConflict)
			return
		}
		delete(c.paused, body.Node)
	case "cut":
		if body.From == body.To || body.From == "" || body.To == "" {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		c.cuts++
	case "heal":
		c.cuts = 0
		c.delaysRemoved = c.delaysRemoved || !body.KeepDelays
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func startControl(t *testing.T) (*fakeControl, *Run) {
	t.Helper()
	c := &fakeControl{down: map[string]bool{}, paused: map[string]bool{}}
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	history, err := newRecorder(filepath.Join(t.TempDir(), "h.ndjson"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { history.close() })
	return c, &Run{cfg: Config{Chaos: srv.URL + "/", Seed: 3}, startedAt: time.Now(), history: history}
}

func (c *fakeControl) assertNoFaults(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.down)+len(c.paused)+c.cuts > 0 {
		t.Errorf("left behind: down %v, paused %v, %d cuts", c.down, c.paused, c.cuts)
	}
	if c.delaysRemoved {
		t.Error("undoing the faults has also removed the user's delays")
	}
}

// The undo steps of every kind of fault restore the cluster.
func TestFaultsAreUndone(t *testing.T) {
	c, r := startControl(t)
	driver, err := newFaultInjector(t.Context(), r)
	if err != nil || !slices.Equal(driver.nodes, []string{"n1", "n2", "n3"}) {
		t.Fatalf("nodes %v, %v", driver.nodes, err)
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for i, kind := range faultKinds {
		f := kind.generate(rng, driver.nodes)
		if len(f.nodes) == 0 || len(f.inject) == 0 {
			t.Errorf("kind %d does nothing: %+v", i, f)
		}
		f.duration = time.Millisecond
		before := len(c.requests)
		if err := driver.injectFault(t.Context(), f); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
		if len(c.requests) != before+len(f.inject)+len(f.undo) {
			t.Errorf("%s: requests %v", f.name, c.requests[before:])
		}
		c.assertNoFaults(t)
	}
	if err := r.history.close(); err != nil {
		t.Fatal(err)
	}
	var names []string
	for op, err := range ReadHistory(r.history.path) {
		if err != nil || op.Type != typeFault || len(op.Nodes) == 0 || op.End <= op.Start || op.Error != "" {
			t.Errorf("%+v, %v", op, err)
		}
		names = append(names, op.Fault)
	}
	if want := []string{"kill", "kill all", "stop", "restart", "pause", "cut", "cut one way", "split"}; !slices.Equal(names, want) {
		t.Errorf("history %v, want %v", names, want)
	}
}

// The injector undoes all faults even if it is canceled or the controller fails.
func TestFaultsAreUndoneAfterInterruption(t *testing.T) {
	t.Run("canceled", func(t *testing.T) {
		c, r := startControl(t)
		driver, err := newFaultInjector(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		c.down["n1"], c.paused["n2"], c.cuts = true, true, 3
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := driver.injectUntil(ctx, time.Now().Add(time.Hour)); err != nil {
			t.Error(err)
		}
		c.assertNoFaults(t)
	})
	t.Run("canceled during a fault", func(t *testing.T) {
		c, r := startControl(t)
		driver, err := newFaultInjector(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		c.onKill = cancel
		if err := driver.injectFault(ctx, fault{name: "kill", nodes: []string{"n1"}, inject: control.NodeSteps("kill", "n1"), duration: time.Hour}); err != nil || !c.down["n1"] {
			t.Errorf("%v, down %v", err, c.down)
		}
		if err := driver.undoAll(t.Context()); err != nil {
			t.Error(err)
		}
		c.assertNoFaults(t)
	})
	t.Run("controller fails", func(t *testing.T) {
		c, r := startControl(t)
		driver, err := newFaultInjector(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		c.broken = true
		if err := driver.injectUntil(t.Context(), time.Now().Add(2*time.Minute)); err == nil || !strings.Contains(err.Error(), "responded with status 500") {
			t.Errorf("got %v", err)
		}
		c.assertNoFaults(t)
	})
}

// The same seed gives the same faults, every kind occurs, and all durations are in range.
func TestScheduleIsSeeded(t *testing.T) {
	nodes := []string{"n1", "n2"}
	draws := func(seed uint64, wipe bool) (out []string) {
		rng := rand.New(rand.NewPCG(seed, chaosStream))
		for range 200 {
			f := randomFault(rng, nodes, enabledFaultKinds(wipe))
			if f.duration < minFault || f.duration > maxFault {
				t.Errorf("%s lasts %v", f.name, f.duration)
			}
			out = append(out, f.name)
		}
		return out
	}
	if !slices.Equal(draws(4, false), draws(4, false)) || slices.Equal(draws(4, true), draws(5, true)) {
		t.Error("the seed does not determine the faults")
	}
	for _, wipe := range []bool{false, true} {
		seen := map[string]bool{}
		for _, name := range draws(1, wipe) {
			seen[name] = true
		}
		if len(seen) != len(enabledFaultKinds(wipe)) || seen["wipe"] != wipe {
			t.Errorf("wipe %v: only %v", wipe, seen)
		}
	}
}

func TestFaultInjectionNeedsTwoNodes(t *testing.T) {
	for _, response := range []string{`{"nodes":[{"name":"n1"}]}`, `{}`, `no`} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Server", control.ServerHeader)
			_, _ = io.WriteString(w, response)
		}))
		if c, err := newFaultInjector(t.Context(), &Run{cfg: Config{Chaos: srv.URL}}); err == nil {
			t.Errorf("%s: %v", response, c.nodes)
		}
		srv.Close()
	}
}

package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/chaos/control"
)

func observeNothing(int) *result.Availability { return nil }

func TestPlanFault(t *testing.T) {
	for _, tc := range []struct {
		kind        string
		nodes, cuts int
		hit         string
		reachable   int
	}{
		{"kill", 3, 0, "n3", 2}, {"pause", 12, 0, "n12", 11}, {"cut", 5, 4, "n5", 5},
		{"partition", 2, 1, "n2", 2}, {"partition", 4, 3, "n4", 4}, {"partition", 5, 6, "n4 n5", 5}, {"partition", 7, 12, "n5 n6 n7", 7},
	} {
		var cluster control.State
		for i := range tc.nodes {
			cluster.Nodes = append(cluster.Nodes, control.Node{Name: fmt.Sprintf("n%d", i+1)})
		}
		f := planFault(tc.kind, cluster)
		cuts := 0
		for _, s := range f.injectSteps {
			if s.Operation == "cut" && slices.Contains(f.nodes, s.From) && !slices.Contains(f.nodes, s.To) {
				cuts++
			}
		}
		if strings.Join(f.nodes, " ") != tc.hit || cuts != tc.cuts || len(f.reachable) != tc.reachable {
			t.Errorf("%+v: got %+v", tc, f)
		}
	}
}

func TestFaultsAreInjectedAndUndone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startControl(t)
		f, err := newFaultInjector(t.Context(), c.url, dial, []string{"kill", "pause", "cut"})
		if err != nil {
			t.Fatal(err)
		}
		defer f.close()
		const length = 700 * time.Millisecond
		var shown []string
		events, err := f.injectAll(t.Context(), length, func(words string) { shown = append(shown, words) }, func(i int) *result.Availability {
			// Store the number of requests so far, which shows that observe ran during the fault.
			return &result.Availability{Deadline: float64(len(c.receivedRequests()))}
		})
		if err != nil || len(events) != 3 {
			t.Fatalf("%v, %v", events, err)
		}
		want := []string{"kill n3", "start n3", "pause n3", "resume n3", "cut n3 n1", "cut n3 n2", "heal cuts"}
		if got := c.receivedRequests(); !slices.Equal(got, want) {
			t.Errorf("requests %q, want %q", got, want)
		}
		if want := []string{"kill n3", "", "pause n3", "", "cut n3", "", ""}; !slices.Equal(shown, want) {
			t.Errorf("shown %q", shown)
		}
		c.checkRestored(t)
		// Periods without and with a fault alternate and have equal lengths. The first and the last
		// period have no fault.
		for i, e := range events {
			begin := float64(2*i+1) / 10
			if e.Name != f.planned[i].kind || e.Availability.Deadline != []float64{1, 3, 6}[i] || !slices.Equal(e.Nodes, []string{"n3"}) || e.Begin < begin || e.End < begin+0.1 {
				t.Errorf("event %+v, want one from %v on", e, begin)
			}
		}
	})
}

// Starting a node returns before the node is ready, and a node that is partitioned while it starts
// never becomes ready.
func TestFaultWaitsForRecoveryFromThePreviousOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startControl(t)
		f, err := newFaultInjector(t.Context(), c.url, dial, []string{"kill", "pause"})
		if err != nil {
			t.Fatal(err)
		}
		defer f.close()
		var waitedAfter []string
		f.awaitRecovery = func(context.Context) {
			requests := c.receivedRequests()
			waitedAfter = append(waitedAfter, requests[len(requests)-1])
		}
		if _, err := f.injectAll(t.Context(), time.Millisecond, func(string) {}, observeNothing); err != nil {
			t.Fatal(err)
		}
		if want := []string{"start n3", "resume n3"}; !slices.Equal(waitedAfter, want) {
			t.Errorf("waited for the recovery after %q, want after %q", waitedAfter, want)
		}
	})
}

// The cluster is restored after a cancellation or a failed injection. If that is impossible, the
// error says so.
func TestFaultsAreUndoneAfterInterruption(t *testing.T) {
	for _, kind := range Faults() {
		t.Run(kind, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := startControl(t)
				f, err := newFaultInjector(t.Context(), c.url, dial, []string{kind})
				if err != nil {
					t.Fatal(err)
				}
				defer f.close()
				ctx, cancel := context.WithCancel(t.Context())
				begin := f.planned[0].injectSteps
				c.onApplied = func(requests int) {
					if requests == len(begin) {
						cancel()
					}
				}
				events, err := f.injectAll(ctx, 600*time.Millisecond, func(string) {}, observeNothing)
				if err != nil || len(events) != 1 || events[0].End == 0 {
					t.Errorf("%v, %v", events, err)
				}
				c.checkRestored(t)
			})
		})
	}
	t.Run("injection fails", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			c := startControl(t)
			c.failingOperation = "kill"
			f, err := newFaultInjector(t.Context(), c.url, dial, []string{"pause", "kill"})
			if err != nil {
				t.Fatal(err)
			}
			defer f.close()
			_, err = f.injectAll(t.Context(), 100*time.Millisecond, func(string) {}, observeNothing)
			if err == nil || !strings.Contains(err.Error(), "inject a fault: kill: ") {
				t.Errorf("got %v", err)
			}
			if got := c.receivedRequests(); got[len(got)-1] != "heal cuts" {
				t.Errorf("not undone: %q", got)
			}
			c.checkRestored(t)
		})
	})
	t.Run("cannot be undone", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			c := startControl(t)
			c.failingOperation = "resume"
			f, err := newFaultInjector(t.Context(), c.url, dial, []string{"pause"})
			if err != nil {
				t.Fatal(err)
			}
			defer f.close()
			if _, err = f.injectAll(t.Context(), 100*time.Millisecond, func(string) {}, observeNothing); err == nil || !strings.Contains(err.Error(), "undo the faults") {
				t.Errorf("got %v", err)
			}
		})
	})
	t.Run("canceled before the first fault", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			c := startControl(t)
			f, err := newFaultInjector(t.Context(), c.url, dial, Faults())
			if err != nil {
				t.Fatal(err)
			}
			defer f.close()
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if events, err := f.injectAll(ctx, 10*time.Minute, func(string) {}, observeNothing); err != nil || len(events) > 0 || len(c.receivedRequests()) > 0 {
				t.Errorf("%v, %v, %q", events, err, c.receivedRequests())
			}
		})
	})
}

func TestFaultInjectorRejectsClusterWithActiveFaults(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for want, breakIt := range map[string]func(*fakeControl){
			"n2 is dead":       func(c *fakeControl) { c.state["n2"] = "dead" },
			"blocked links: 1": func(c *fakeControl) { c.cuts = append(c.cuts, control.Cut{From: "n1", To: "n2"}) },
			"no response":      func(c *fakeControl) { c.url = "http://127.0.0.1:1" },
			"use http://HOST:": func(c *fakeControl) { c.url = "x" },
		} {
			c := startControl(t)
			breakIt(c)
			if f, err := newFaultInjector(t.Context(), c.url, dial, Faults()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, %v", want, f, err)
			}
		}
	})
}

func TestFaultMustLeaveANodeRunning(t *testing.T) {
	for fault, fits := range map[string]bool{"kill:2": true, "kill:3": false, "pause:9": false} {
		cfg := Config{Local: true, During: []string{fault}}.WithDefaults()
		if err := cfg.ValidateFor(threeNodes); (err == nil) != fits {
			t.Errorf("%s: got %v", fault, err)
		}
	}
}

package bench

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/chaos/control"
)

func TestFaultsAreMadeAndUndone(t *testing.T) {
	c := startControl(t)
	f, err := newFaults(t.Context(), c.url, Faults())
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	const length = 700 * time.Millisecond
	var shown []string
	events, err := f.drive(t.Context(), length, func(words string) { shown = append(shown, words) })
	if err != nil || len(events) != 3 {
		t.Fatalf("%v, %v", events, err)
	}
	want := []string{"kill n3", "start n3", "pause n3", "resume n3", "cut n3 n1", "cut n3 n2", "heal"}
	if got := c.asked(); !slices.Equal(got, want) {
		t.Errorf("asked %q, want %q", got, want)
	}
	if want := []string{"kill n3", "", "pause n3", "", "cut n3", "", ""}; !slices.Equal(shown, want) {
		t.Errorf("shown %q", shown)
	}
	c.whole(t)
	// Calm and fault have equal lengths, in turn, and calm comes first and last.
	for i, e := range events {
		begin := 0.1 * float64(2*i+1)
		if e.Name != f.kinds[i] || !slices.Equal(e.Nodes, []string{"n3"}) || e.Begin < begin || e.End < begin+0.1 {
			t.Errorf("event %+v, want one from %v on", e, begin)
		}
	}
}

// However a cell ends, nothing stays broken.
func TestFaultsLeaveNothingBehind(t *testing.T) {
	for _, kind := range Faults() {
		t.Run(kind, func(t *testing.T) {
			c := startControl(t)
			f, err := newFaults(t.Context(), c.url, []string{kind})
			if err != nil {
				t.Fatal(err)
			}
			defer f.close()
			ctx, cancel := context.WithCancel(t.Context())
			begin, _ := steps(kind, "n3", f.nodes)
			c.done = func(requests int) {
				if requests == len(begin) {
					cancel()
				}
			}
			events, err := f.drive(ctx, 600*time.Millisecond, func(string) {})
			if err != nil || len(events) != 1 || events[0].End == 0 {
				t.Errorf("%v, %v", events, err)
			}
			c.whole(t)
		})
	}
	t.Run("half made", func(t *testing.T) {
		c := startControl(t)
		c.broken = "kill"
		f, err := newFaults(t.Context(), c.url, []string{"pause", "kill"})
		if err != nil {
			t.Fatal(err)
		}
		defer f.close()
		_, err = f.drive(t.Context(), 100*time.Millisecond, func(string) {})
		if err == nil || !strings.Contains(err.Error(), "make a fault: kill: ") {
			t.Errorf("got %v", err)
		}
		if got := c.asked(); got[len(got)-1] != "heal" {
			t.Errorf("not undone: %q", got)
		}
		c.whole(t)
	})
	t.Run("cannot be undone", func(t *testing.T) {
		c := startControl(t)
		c.broken = "resume"
		f, err := newFaults(t.Context(), c.url, []string{"pause"})
		if err != nil {
			t.Fatal(err)
		}
		defer f.close()
		if _, err = f.drive(t.Context(), 100*time.Millisecond, func(string) {}); err == nil || !strings.Contains(err.Error(), "undo the faults") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("before the first", func(t *testing.T) {
		c := startControl(t)
		f, err := newFaults(t.Context(), c.url, Faults())
		if err != nil {
			t.Fatal(err)
		}
		defer f.close()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if events, err := f.drive(ctx, 10*time.Minute, func(string) {}); err != nil || len(events) > 0 || len(c.asked()) > 0 {
			t.Errorf("%v, %v, %q", events, err, c.asked())
		}
	})
}

// A cluster that is broken already is not measured.
func TestFaultsNeedAWholeCluster(t *testing.T) {
	for want, breakIt := range map[string]func(*fakeControl){
		"n2 is dead":       func(c *fakeControl) { c.state["n2"] = "dead" },
		"1 links are cut":  func(c *fakeControl) { c.cuts = append(c.cuts, control.Cut{From: "n1", To: "n2"}) },
		"no answer":        func(c *fakeControl) { c.url = "http://127.0.0.1:1" },
		"use http://HOST:": func(c *fakeControl) { c.url = "x" },
	} {
		c := startControl(t)
		breakIt(c)
		if f, err := newFaults(t.Context(), c.url, Faults()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v", want, f, err)
		}
	}
}

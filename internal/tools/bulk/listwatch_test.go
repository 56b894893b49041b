package bulk

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// A check finds data (d), a healthy Riak (h) or an outage (o). It repeats (R) or gives up (G).
func TestListSilenceRule(t *testing.T) {
	for checks, want := range map[string]string{
		"hhhhhhhhh": "...R.....",
		"hhhdhhhhd": ".......R.",
		"hhhhdhhhh": "...R.....",
		"hhhhohhhh": "...R.R...",
		"ooodoooo":  ".......G",
		"ooohoooo":  "...R...G",
	} {
		var state listSilence
		var action listAction
		got := ""
		for _, check := range checks {
			state, action = state.after(listCheck(strings.IndexRune("dho", check)))
			got += string(".RG"[action])
		}
		if got != want {
			t.Errorf("the checks %s have the actions %s, want %s", checks, got, want)
		}
	}
}

// Each request sends its own number as a name, and is then silent until it ends.
func TestListWatch(t *testing.T) {
	const never = 1_000_000
	for name, row := range map[string]struct {
		durations        []int // of each expected request, in seconds
		downFrom, downTo int
		endsAt           int
		names            string
		err              error
	}{
		"short":             {durations: []int{50}, endsAt: 50, names: "0"},
		"silent for hours":  {durations: []int{18_001, 18_001}, endsAt: 18_001, names: "0"},
		"unnoticed restart": {durations: []int{never, 3601}, endsAt: 3661, names: "1"},
		"node stays down":   {durations: []int{never}, downTo: never, endsAt: 60, names: "0", err: errSilentList},
		"node returns":      {durations: []int{never, 1}, downTo: 50, endsAt: 61, names: "1"},
		"repeat is lost":    {durations: []int{never, never, 1}, downFrom: 100, downTo: 130, endsAt: 133, names: "2"},
		"harmless outage":   {durations: []int{500, 500, 500}, downFrom: 100, downTo: 130, endsAt: 500, names: "0"},
		"repeat is cut":     {durations: []int{never, 1}, endsAt: 61, names: "1", err: errListCut},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			now := func() int { return int(time.Since(start).Seconds()) }
			var requests atomic.Int64
			w := listWatch{patience: time.Minute}
			w.request = func(ctx context.Context, onData func(), visit func(string) error) error {
				i := requests.Add(1) - 1
				onData()
				return errors.Join(visit(fmt.Sprint(i)), timeutil.Sleep(ctx, time.Duration(row.durations[i])*time.Second), row.err)
			}
			w.findOutage = func(context.Context) error {
				if row.downFrom <= now() && now() < row.downTo {
					return errors.New("a node is down")
				}
				return nil
			}

			names := ""
			err := w.run(t.Context(), func() { names = "" }, func(name string) error {
				names += name
				return nil
			})
			if !errors.Is(err, row.err) || names != row.names || now() != row.endsAt || int(requests.Load()) != len(row.durations) {
				t.Errorf("%s: %d requests returned %q after %d s: %v", name, requests.Load(), names, now(), err)
			}
		})
	}
}

// In a large cluster, only few keys have a primary on the node that is down.
func TestOutageIsFoundInFewKeys(t *testing.T) {
	for status, isOutage := range map[int]bool{404: false, 403: false, 429: false, 500: false, 502: true, 503: true} {
		srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Server", "WebMachine")
			if strings.HasSuffix(r.URL.Path, "99") && r.FormValue("pr") == "all" {
				w.WriteHeader(status)
				return
			}
			http.Error(w, "not found", http.StatusNotFound)
		}))
		from, err := NewRiak(srv.URL)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(from.Close)

		if err := from.findOutage(t.Context(), client.Bucket{Name: "b"}); (err != nil) != isOutage {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

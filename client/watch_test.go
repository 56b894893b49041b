package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// watchScript runs Watch against two fake nodes, which together send the given responses in order. A response
// is a status, or the body of a stream. A stream that ends with "..." stays open and silent, and "|" is a
// pause of ten seconds.
func watchScript(t *testing.T, opts client.WatchOptions, responses ...string) (events, requests []string, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		handler := func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/ping" {
				return
			}
			mu.Lock()
			response := responses[min(len(requests), len(responses)-1)]
			requests = append(requests, r.Method+" "+r.Host+" "+r.FormValue("since"))
			mu.Unlock()
			var status int
			if _, err := fmt.Sscan(response, &status); err == nil {
				http.Error(w, "the reason", status)
				return
			}
			body, staysOpen := strings.CutSuffix(response, "...")
			for i, part := range strings.Split(body, "|") {
				if i > 0 {
					w.(http.Flusher).Flush()
					select {
					case <-time.After(10 * time.Second):
					case <-r.Context().Done():
						return
					}
				}
				_, _ = io.WriteString(w, part)
			}
			if w.(http.Flusher).Flush(); staysOpen {
				<-r.Context().Done()
			}
		}
		var network pipeNet
		defer network.serve("a:1", handler)()
		defer network.serve("b:1", handler)()
		httpClient, closeIdle := network.client()
		defer closeIdle()
		c := newClient(t, client.Config{Endpoints: []string{"a:1", "b:1"}, HTTPClient: httpClient, Retries: -1})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for e, failure := range c.Watch(ctx, client.Bucket{Name: "b"}, opts) {
			switch err = failure; {
			case err != nil:
			case e.Cursor != "":
				events = append(events, fmt.Sprintf("%s %v %s", e.Cursor, e.CaughtUp, e.Waiting))
			case e.Deleted:
				events = append(events, e.Key.Key+" deleted "+e.Object.Context)
			default:
				for _, v := range e.Object.Values {
					events = append(events, e.Key.Key+"="+string(v.Body))
				}
			}
		}
	})
	return events, requests, err
}

func TestWatchFailsOverFromItsLastCursor(t *testing.T) {
	interruptions := 0
	events, requests, err := watchScript(t,
		client.WatchOptions{Since: client.SinceAll, Values: true, Enable: true, Interrupted: func(error) { interruptions++ }},
		`{"key":"%FF+","status":200,"value":"1"} {"cursor":"c1","caught_up":true} {"key":"half","sta`,
		`{"key":"k","status":404,"context":"x"} {"cursor":"c2","waiting":"why"}...`,
		"503",
		`{"key":"k","status":300,"siblings":[{"value":"a"},{"base64":"Yg=="}]} {"error":"shutting down","status":503}`,
		`{"cursor":"c3"} {"error":"trimmed","status":410}`)
	if want := []string{"\xff+=1", "c1 true ", "k deleted x", "c2 false why", "k=a", "k=b", "c3 false "}; !slices.Equal(events, want) {
		t.Errorf("got the events %q, want %q", events, want)
	}
	if len(requests) != 5 || !slices.Equal(requests[:3], []string{"POST a:1 all", "GET b:1 c1", "GET a:1 c2"}) || !strings.HasSuffix(requests[4], " c2") {
		t.Errorf("got the requests %q", requests)
	}
	if !errors.Is(err, client.ErrGone) || interruptions != 4 {
		t.Errorf("got %v after %d interruptions, want ErrGone after 4", err, interruptions)
	}
}

func TestWatchEndsWithAnError(t *testing.T) {
	for _, tc := range []struct {
		name        string
		responses   []string
		want        error
		maxRequests int
	}{
		{"an old cursor", []string{"410"}, client.ErrGone, 1},
		{"a feed that is off", []string{"409"}, client.ErrFeedOff, 1},
		{"a damaged cursor", []string{"400"}, client.ErrBadRequest, 1},
		{"a failed first request", []string{"502"}, client.ErrUnreachable, 1},
		{"a revoked token", []string{`{"cursor":"c"} {"error":"revoked","status":401}`}, client.ErrUnauthenticated, 1},
		{"an event without any cursor", []string{`{"key":"k","status":200}`}, client.ErrGone, 1},
		{"a minute of broken connections", []string{`{"cursor":"c"}`}, context.DeadlineExceeded, 130},
	} {
		if _, requests, err := watchScript(t, client.WatchOptions{}, tc.responses...); !errors.Is(err, tc.want) || len(requests) > tc.maxRequests {
			t.Errorf("%s: got %v after %d requests, want %v after at most %d", tc.name, err, len(requests), tc.want, tc.maxRequests)
		}
	}
}

func TestWatchSurvivesTemporaryStatuses(t *testing.T) {
	for _, status := range []string{"408", "421", "425", "429", "499", "500", "502", "504"} {
		if _, _, err := watchScript(t, client.WatchOptions{}, `{"cursor":"c"}`, status, "410"); !errors.Is(err, client.ErrGone) {
			t.Errorf("the status %s has ended the feed: %v", status, err)
		}
	}
}

func TestWatchLeavesANodeThatKeepsWaiting(t *testing.T) {
	const waiting = `{"cursor":"c","waiting":"why"}|`
	for feed, want := range map[string][]string{
		strings.Repeat(waiting, 9):                   {"GET a:1 now", "GET b:1 c"},
		strings.Repeat(waiting+`{"cursor":"c"}|`, 4): {"GET a:1 now"},
	} {
		if _, requests, _ := watchScript(t, client.WatchOptions{}, feed, "410"); !slices.Equal(requests, want) {
			t.Errorf("%s: got the requests %q, want %q", feed, requests, want)
		}
	}
	if _, requests, _ := watchScript(t, client.WatchOptions{}, strings.Repeat(waiting, 9)); len(requests) > 4 {
		t.Errorf("while all nodes wait, a minute has %d requests, want at most 4", len(requests))
	}
}

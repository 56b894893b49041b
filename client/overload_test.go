package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

// refusingNode refuses the requests whose path ends with suffix, and serves all others.
func refusingNode(name, suffix string) func(*requestLog) http.HandlerFunc {
	return func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			status := http.StatusNoContent
			if strings.HasSuffix(r.URL.Path, suffix) {
				status = http.StatusServiceUnavailable
				w.Header().Set("X-Cartwheel-Error-Code", "overloaded")
				w.Header().Set("Retry-After", "2")
				w.Header().Set("X-Cartwheel-Refused", "true")
			}
			replyHandler(l, name, status, "")(w, r)
		}
	}
}

func refusingCluster(suffix string) nodes {
	return nodes{"a": refusingNode("a", suffix), "b": refusingNode("b", suffix), "c": refusingNode("c", suffix)}
}

// timePut returns the virtual time that a put has taken.
func timePut(ctx context.Context, c *client.Client, name string) (time.Duration, error) {
	start := time.Now()
	_, err := c.Put(ctx, client.Key{Bucket: "b", Key: name}, client.Value{ContentType: "text/plain"}, client.PutOptions{})
	return time.Since(start), err
}

func TestRefusedCallsObserveRetryAfterWithJitter(t *testing.T) {
	withCluster(t, client.Config{Retries: 1}, nodes{"a": refusingNode("a", "")}, func(t *testing.T, c *client.Client, _ *requestLog) {
		shortest, longest := time.Hour, time.Duration(0)
		for range 100 {
			took, err := timePut(t.Context(), c, "k")
			if !errors.Is(err, client.ErrOverloaded) {
				t.Fatalf("got %v, want ErrOverloaded", err)
			}
			shortest, longest = min(shortest, took), max(longest, took)
		}

		if shortest < 2*time.Second || longest > 3100*time.Millisecond || longest-shortest < time.Second/2 {
			t.Errorf("the pauses range from %v to %v, want about 2s to 3s", shortest, longest)
		}
	})
}

func TestHotKeyDelaysOnlyItsOwnCalls(t *testing.T) {
	withCluster(t, client.Config{Retries: 2}, refusingCluster("/hot"), func(t *testing.T, c *client.Client, l *requestLog) {
		if _, err := timePut(t.Context(), c, "hot"); !errors.Is(err, client.ErrOverloaded) {
			t.Fatalf("got %v, want ErrOverloaded", err)
		}

		for _, h := range c.Health() {
			if !h.RestsUntil.IsZero() {
				t.Errorf("a refusal has started a cooldown of %s", h.URL)
			}
		}
		if took, err := timePut(t.Context(), c, "cold"); took > 0 || err != nil {
			t.Errorf("another key took %v, with the error %v", took, err)
		}
		if took, err := timePut(t.Context(), c, "hot"); took < 2*time.Second {
			t.Errorf("the call went through the busy nodes in %v, with the error %v", took, err)
		}
	})
}

func TestRefusedCallMovesStraightToTheNodeWithRoom(t *testing.T) {
	cluster := refusingCluster("")
	cluster["c"] = refusingNode("c", "/other")
	withCluster(t, client.Config{}, cluster, func(t *testing.T, c *client.Client, l *requestLog) {
		for _, want := range []string{"a b c", "a c", "a c"} {
			took, err := timePut(t.Context(), c, "k")
			if got, _ := l.drain(); got != want || err != nil || took > 75*time.Millisecond {
				t.Errorf("the call went to %q in %v with the error %v, want %q", got, took, err, want)
			}
		}
	})
}

func TestRefusedCallReachesEveryNodeBeforeItsDeadline(t *testing.T) {
	withCluster(t, client.Config{}, refusingCluster(""), func(t *testing.T, c *client.Client, l *requestLog) {
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			_, err := timePut(ctx, c, "k")
			cancel()

			if got, _ := l.drain(); got != "a b c" || !errors.Is(err, client.ErrOverloaded) {
				t.Errorf("the call went to %q, with the error %v", got, err)
			}
		}
	})
}

func TestCancellationEndsThePauseAfterARefusal(t *testing.T) {
	withCluster(t, client.Config{}, nodes{"a": refusingNode("a", "")}, func(t *testing.T, c *client.Client, _ *requestLog) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)

		if took, err := timePut(ctx, c, "k"); took != time.Second || !errors.Is(err, context.Canceled) {
			t.Errorf("the call took %v, with the error %v", took, err)
		}
	})
}

func TestRefusalDescribesOnlyItsOwnAttempt(t *testing.T) {
	lost := func(l *requestLog) http.HandlerFunc { return abortHandler(l, "lost") }
	refused := refusingNode("refused", "")
	for _, cluster := range []nodes{{"a": lost, "b": refused}, {"a": refused, "b": lost}} {
		withCluster(t, client.Config{Retries: 1}, cluster, func(t *testing.T, c *client.Client, _ *requestLog) {
			_, err := timePut(t.Context(), c, "k")

			unknown, isUnknown := errors.AsType[*client.IndeterminateError](err)
			refusal, isRefusal := errors.AsType[*client.QuorumError](err)
			if !isUnknown || unknown.Linearizable || !isRefusal || refusal.NotApplied {
				t.Errorf("got %#v, want an unknown outcome for an ordinary key", err)
			}
		})
	}
}

func TestDeleteDoesNotRepeatItsRefusedRead(t *testing.T) {
	withCluster(t, client.Config{Retries: -1}, refusingCluster(""), func(t *testing.T, c *client.Client, l *requestLog) {
		_, err := c.Delete(t.Context(), key, client.DeleteOptions{})
		if got, _ := l.drain(); got != "a" || !errors.Is(err, client.ErrOverloaded) {
			t.Errorf("the call went to %q, with the error %v", got, err)
		}
	})
}

func TestRefusedBatchLinesWaitForBusyNodes(t *testing.T) {
	node := func(*requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"key":"k","status":503,"code":"overloaded","error":"busy"}`+"\n")
		}
	}
	withCluster(t, client.Config{}, nodes{"a": node, "b": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		for _, mustWait := range []bool{false, true} {
			start := time.Now()
			results, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, []client.BatchOp{{Kind: client.BatchGet, Key: "k"}}, client.BatchOptions{})

			hasWaited := time.Since(start) >= time.Second
			if err != nil || !errors.Is(results[0].Err, client.ErrOverloaded) || hasWaited != mustWait {
				t.Errorf("got %+v and %v after %v", results, err, time.Since(start))
			}
		}
	})
}

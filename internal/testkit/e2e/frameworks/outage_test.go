package frameworks

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestWebSessionsInALastingOutage cuts off two of five nodes without resets. A session is a
// linearizable key, so some sessions fail, but their retries must not go to the dead nodes.
func TestWebSessionsInALastingOutage(t *testing.T) {
	fiveNodes := func(t *testing.T) []*e2e.Node { return startNodes(t, 5) }
	forEachFramework(t, fiveNodes, func(t *testing.T, s *site) {
		var visitors [3 * parallelRequests]*visitor
		for i := range visitors {
			visitors[i] = s.logIn(t)
		}

		var holes [2]e2e.Blackhole
		for i := range holes {
			s.blackholes.Store(s.nodes[i], &holes[i])
			s.nodes[i].Kill()
		}
		e2e.Eventually(t, e2e.ShortTimeout, "the store notices the outage", func() error {
			get(s.apps[0]+"set=user", "")
			if !holes[0].IsNoticed() || !holes[1].IsNoticed() {
				return errors.New("too few probes have timed out")
			}
			return nil
		})
		before := holes[0].Attempts.Load() + holes[1].Attempts.Load()

		var results [len(visitors)]struct{ existing, created response }
		inParallel(func(worker int) {
			for i := worker; i < len(visitors); i += parallelRequests {
				results[i].existing = get(s.apps[0]+"set=item", visitors[i].cookie)
				login := get(s.apps[0]+"set=user", "")
				results[i].created = get(s.apps[0]+"read", login.cookie)
			}
		})
		if count := holes[0].Attempts.Load() + holes[1].Attempts.Load() - before; count > 0 {
			t.Errorf("the store has made %d attempts at dead endpoints", count)
		}

		existing, created := 0, 0
		for _, r := range results {
			if r.existing.status == http.StatusOK {
				existing++
			}
			if r.created.status == http.StatusOK && strings.Contains(r.created.body, `"user"`) {
				created++
			}
		}
		summary := fmt.Sprintf("%d existing and %d new sessions of %d each", existing, created, len(visitors))
		t.Attr("working", summary)
		if existing == 0 || created == 0 || existing == len(visitors) {
			t.Errorf("%s have worked, want only those with two live owners", summary)
		}

		if s.framework == "express" && created < len(visitors) {
			e2e.Eventually(t, e2e.ShortTimeout, "Express logs the failed automatic save", func() error {
				if !strings.Contains(s.processes[0].Stderr.String(), "Could not save the web session") {
					return errors.New("the log has no such error")
				}
				return nil
			})
		}
	})
}

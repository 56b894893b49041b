package frameworks

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

const (
	trials           = 200
	parallelRequests = 20
)

func TestWebSessionsWhileANodeIsKilled(t *testing.T) {
	threeNodes := func(t *testing.T) []*e2e.Node { return startNodes(t, 3) }
	forEachFramework(t, threeNodes, func(t *testing.T, s *site) {
		checkParallelRequests(t, s)
		var lost, undone atomic.Int32
		inParallel(func(worker int) {
			for i := worker; i < trials; i += parallelRequests {
				if i == trials/2 {
					s.nodes[0].Kill()
				}
				// The trials cover all combinations of these choices.
				point := []string{inHandler, beforeWrite}[i%2]
				extend := []string{"read", "resave"}[i/2%2]
				logout := []string{"logout", "rotate", "unset=user"}[i/4%3]
				late := []string{extend, "set=late", "set=user"}[i/12%3]

				v := s.logIn(t)
				if point == beforeWrite {
					v.age()
				}
				v.expectOK(v.interleave(point, extend, func() { v.visit("set=item") }))
				if point == beforeWrite && late == extend {
					v.age()
				}
				r := v.interleave(point, late, func() {
					if v.visit(logout)["item"] == nil {
						lost.Add(1)
					}
				})
				restoresLogin := logout == "unset=user" && late == "set=user"
				savesEndedSession := logout != "unset=user" && s.framework == "django"
				if s.isRefusal(r) != (restoresLogin || savesEndedSession) {
					t.Errorf("%s during %s has returned %+v", late, logout, r)
				} else if !s.isRefusal(r) {
					v.expectOK(r)
				}
				if fields := v.visit("read"); fields["user"] != nil || logout != "unset=user" && len(fields) > 0 {
					undone.Add(1)
				}
			}
		})
		if lost.Load()+undone.Load() > 0 {
			t.Errorf("in %d trials, %d changes were lost and %d logouts were undone", trials, lost.Load(), undone.Load())
		}
		checkParallelRequests(t, s)
		s.expectNoErrors(t)

		v := s.logIn(t)
		s.nodes[1].Kill()
		expectServerError(t, v)
		s.nodes[1].Start(t)
		awaitResponse(t, s.nodes[1].Process, v.keyURL(), "")
		s.nodes[1].AwaitReady(t)
		if v.visit("read")["user"] == nil {
			t.Error("the outage has logged the visitor out")
		}
	})
}

func TestWebSessionsOnOneNode(t *testing.T) {
	forEachFramework(t, startReapingNode, func(t *testing.T, s *site) {
		t.Run("reaped tombstone", func(t *testing.T) { checkReapedTombstone(t, s) })
		t.Run("expiry", func(t *testing.T) { checkExpiry(t, s) })
		t.Run("unknown outcome", func(t *testing.T) { checkUnknownOutcomes(t, s) })
		s.expectNoErrors(t)
		for _, status := range []int{http.StatusForbidden, http.StatusNotFound} {
			v := s.logIn(t)
			var reject trap
			reject = func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
				v.setTrap("GET", reject) // The client may retry.
				http.Error(w, "rejected", status)
			}
			v.setTrap("GET", reject)
			expectServerError(t, v)
			if stored := get(v.keyURL(), ""); stored.status != http.StatusOK {
				t.Errorf("a failed load has ended the session: %+v", stored)
			}
		}
	})
}

func TestSessionStoresMatchTheFrameworksOwn(t *testing.T) {
	for language, program := range map[string]string{"js": "node express_random.mjs", "python": "python django_random.py"} {
		t.Run(language, func(t *testing.T) {
			dir := installedProject(t, language)
			run(t, dir, program+` "$@"`, "http://"+startNodes(t, 1)[0].HTTP, strconv.FormatUint(longtest.Seed(t), 10))
		})
	}
}

func TestFailedLogoutFailsTheRequest(t *testing.T) {
	oneNode := func(t *testing.T) []*e2e.Node { return startNodes(t, 1) }
	forEachFramework(t, oneNode, func(t *testing.T, s *site) {
		for steps, method := range map[string]string{"unset=user": "PUT", "drop": "DELETE"} {
			v := s.logIn(t)
			v.setTrap(method, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
				http.Error(w, "rejected", http.StatusForbidden)
			})

			want := map[string]int{"express": 0, "django": http.StatusInternalServerError}[s.framework]
			if r := get(s.apps[0]+steps, v.cookie); r.status != want {
				t.Errorf("%s has returned %+v, want the status %d", steps, r, want)
			}
			if v.visit("read")["user"] == nil {
				t.Errorf("%s has logged the visitor out although the write was rejected", steps)
			}
		}
	})
}

func TestOversizedSessionFailsTheRequest(t *testing.T) {
	oneNode := func(t *testing.T) []*e2e.Node { return startNodes(t, 1) }
	forEachFramework(t, oneNode, func(t *testing.T, s *site) {
		v := s.logIn(t)
		if r := get(s.apps[0]+"inflate", v.cookie); r.status == http.StatusOK {
			t.Errorf("the visitor has received a complete response with status 200: %+v", r)
		}
		e2e.Eventually(t, e2e.ShortTimeout, "the application logs the reason", func() error {
			if output := s.processes[0].Stderr.String(); !strings.Contains(output, "larger than the limit") {
				return fmt.Errorf("the log has only %q", output)
			}
			return nil
		})
		if fields := v.visit("read"); len(fields) != 1 {
			t.Errorf("the session has %d fields, want only the login", len(fields))
		}
	})
}

// buildForgetfulBinary shortens the five minutes for which a key remembers its requests, and therefore cannot be reaped.
var buildForgetfulBinary = sync.OnceValues(func() (*e2e.Lab, error) {
	return lab.BuildWithBug("forgetful", e2e.Edit{File: "internal/model/register/table.go", Old: "5 * time.Minute", New: "time.Second"})
})

func startReapingNode(t *testing.T) []*e2e.Node {
	binary, err := buildForgetfulBinary()
	must(t, err)
	return binary.StartCluster(t, 1, "--partitions", "16", "--reap-after", "1s")
}

func inParallel(work func(i int)) {
	var group sync.WaitGroup
	for i := range parallelRequests {
		group.Go(func() { work(i) })
	}
	group.Wait()
}

// checkParallelRequests lets all requests load the same state of one session, before each saves a field of its own.
func checkParallelRequests(t *testing.T, s *site) {
	v := s.logIn(t)
	var loaded sync.WaitGroup
	loaded.Add(parallelRequests)
	inParallel(func(i int) {
		name, arrive := fmt.Sprint("field", i), sync.OnceFunc(loaded.Done)
		defer arrive()
		s.traps.Store(inHandler+" "+name, trap(func(http.ResponseWriter, *http.Request, http.Handler) { arrive(); loaded.Wait() }))
		v.expectOK(get(s.apps[i%2]+"set="+name+"/wait="+name, v.cookie))
	})
	if fields := v.visit("read"); len(fields) != parallelRequests+1 {
		t.Errorf("after %d parallel changes, the session has only %v", parallelRequests, fields)
	}
}

func checkReapedTombstone(t *testing.T, s *site) {
	const reaped = "cartwheel_tombstones_reaped_total"
	for _, point := range []string{inHandler, beforeWrite} {
		v, before := s.logIn(t), s.nodes[0].Metric(t, reaped)
		v.interleave(point, "set=late", func() {
			v.visit("logout")
			e2e.Eventually(t, e2e.ShortTimeout, "the tombstone is reaped", func() error {
				if count := s.nodes[0].Metric(t, reaped); count == before {
					return fmt.Errorf("%s is still %v", reaped, count)
				}
				return nil
			})
		})
		if fields := v.visit("read"); len(fields) > 0 {
			t.Errorf("the session has come back with %v", fields)
		}
	}
}

func checkExpiry(t *testing.T, s *site) {
	withoutExpiry := map[string]int{"express": 24, "django": 10}[s.framework]
	for _, extend := range []string{"read", "resave"} {
		v := s.logIn(t)
		v.age()
		v.visit(extend)
		if got := v.hoursLeft(); got != 10 {
			t.Errorf("after %s, the session has %d hours left, want 10", extend, got)
		}
		for steps, want := range map[string]int{"hours=100": 100, "hours=2": 2, "hours=0": withoutExpiry} {
			v.expectOK(v.interleave(inHandler, extend, func() { v.visit(steps) }))
			if got := v.hoursLeft(); got != want {
				t.Errorf("after %s during %s, the session has %d hours left, want %d", steps, extend, got, want)
			}
		}
		v.visit("hours=-1")
		if fields := v.visit("read"); len(fields) > 0 {
			t.Errorf("an expired session has the fields %v", fields)
		}
	}
}

// checkUnknownOutcomes responds as a node does whose key has forgotten an earlier attempt. The client does not retry that response.
func checkUnknownOutcomes(t *testing.T, s *site) {
	for _, isApplied := range []bool{false, true} {
		v := s.logIn(t)
		var trapped atomic.Int32
		for _, method := range []string{"PUT", "DELETE"} {
			v.setTrap(method, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
				trapped.Add(1)
				if isApplied {
					node.ServeHTTP(httptest.NewRecorder(), r)
				}
				w.Header().Set("X-Cartwheel-Outcome", "unknown")
				http.Error(w, "forgotten", http.StatusConflict)
			})
		}
		v.visit("set=item")
		if before, after := v.visit("logout"), v.visit("read"); before["item"] == nil || len(after) > 0 || trapped.Load() != 2 {
			t.Errorf("with %d unknown outcomes, the session had %v before the logout and %v after it", trapped.Load(), before, after)
		}
	}
}

func expectServerError(t *testing.T, v *visitor) {
	t.Helper()
	if r := get(v.apps[0]+"read", v.cookie); r.status != http.StatusInternalServerError || r.cookie != "" {
		t.Errorf("a failed load returned %+v, want status 500 and no new cookie", r)
	}
}

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/rawhttp"
)

const (
	wellStatus = `{"ring_version":1,"node":"n1","ready":true,"settled":true,"members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"well","text":"healthy: fine","findings":[]}}`
	mendingStatus = `{"ring_version":1,"node":"n1","ready":true,"settled":true,"members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"mending","text":"n2 lacks 7 writes; wait","findings":[{"state":"mending","kind":"behind","member":"n2","what":"n2 lacks 7 writes","do":"wait"}]}}`
	troubleStatus = `{"ring_version":1,"node":"n1","ready":true,"settled":true,"fenced":"full","members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"trouble","text":"n2 is \u001b[31maway; start it","findings":[
		{"state":"trouble","kind":"away","member":"n2","since":"2026-01-01T00:00:00Z","what":"n2 is \u001b[31maway","do":"start it"},
		{"state":"mending","kind":"behind","member":"n2","what":"n2 lacks 7 writes","do":"wait"}]}}`
)

// The first lines of the status are the verdict, and scripts can tell by the exit code.
func TestStatusVerdict(t *testing.T) {
	for name, tc := range map[string]struct {
		body string
		code int
		want string
	}{
		"well":    {wellStatus, exitDone, "healthy: fine\n"},
		"mending": {mendingStatus, exitMending, "repairing: n2 lacks 7 writes; wait\n"},
		"trouble": {troubleStatus, exitFailed, "degraded: n2 is \\x1b[31maway; start it\nrepairing: n2 lacks 7 writes; wait\n"},
	} {
		startAnswering(t, "/cluster", tc.body)
		cartwheel(t, "", "status", "--check").expect(t, name, tc.code, tc.want)
		if got := cartwheel(t, "", "status", "--check", "--json"); got.code != tc.code || !strings.Contains(got.stdout, `"verdict": {`) {
			t.Errorf("%s as JSON: %+v", name, got)
		}
		if got := cartwheel(t, "", "status"); got.code != exitDone || !strings.HasPrefix(got.stdout, tc.want+"ring version 1, stable; 1 of 1 member up\n") ||
			strings.Contains(got.stdout, "full") {
			t.Errorf("%s without --check: %+v", name, got)
		}
	}
	startAnswering(t, "/cluster", `{"ring_version":1,"node":"n1","ready":true,"members":[{"name":"n1","alive":true}]}`)
	cartwheel(t, "", "status", "--check").expect(t, "an older node", exitFailed, "", "n1 runs an older version")
	t.Setenv(endpointVariable, nobody(t))
	cartwheel(t, "", "status", "--check").expect(t, "no node", exitFailed, "", "no node responded")
}

func TestStatusOfManyFindings(t *testing.T) {
	findings := strings.Repeat(`{"state":"trouble","kind":"away","member":"n","what":"n is away","do":"start it"},`, 40)
	startAnswering(t, "/cluster", `{"ready":true,"members":[{"name":"n1"}],"verdict":{"state":"trouble","text":"t","findings":[`+strings.TrimSuffix(findings, ",")+`]}}`)
	got := cartwheel(t, "", "status", "--check")
	if strings.Count(got.stdout, "n is away") != maxFindings || !strings.HasSuffix(got.stdout, "and 30 more; use --json to see all\n") {
		t.Errorf("%s", got.stdout)
	}
}

// With --watch the status is printed when it has changed, and with --check it ends once all is well.
func TestStatusWatch(t *testing.T) {
	var asked atomic.Int32
	answers := []string{troubleStatus, troubleStatus, mendingStatus, wellStatus}
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ping" { // a client asks when an answer is late
			return
		}
		n := int(asked.Add(1))
		_, _ = fmt.Fprint(w, answers[min(n, len(answers))-1])
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
	got := cartwheel(t, "", "status", "--check", "--watch")
	if got.code != exitDone || asked.Load() != 4 || strings.Count(got.stdout, "degraded") != 1 || strings.Count(got.stdout, "repairing") != 2 || !strings.HasSuffix(got.stdout, "healthy: fine\n") {
		t.Errorf("asked %d times: %+v", asked.Load(), got)
	}
	if got := interruptAtOutput(t, "status", "--watch"); got.code != exitDone || !strings.Contains(got.stdout, "NAME") {
		t.Errorf("interrupted: %+v", got)
	}
	answers = []string{troubleStatus}
	if got := interruptAtOutput(t, "status", "--watch", "--check"); got.code != exitFailed {
		t.Errorf("interrupted before all was well: %+v", got)
	}
}

// interrupter is an output that interrupts whoever writes to it.
type interrupter struct {
	text      strings.Builder
	interrupt func()
}

func (i *interrupter) Write(p []byte) (int, error) {
	i.interrupt()
	return i.text.Write(p)
}

// interruptAtOutput runs a command line until it has printed something.
func interruptAtOutput(t *testing.T, args ...string) result {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	out := interrupter{interrupt: cancel}
	var errs strings.Builder
	code := run(ctx, args, strings.NewReader(""), &out, &errs)
	return result{code, out.text.String(), errs.String()}
}

// A node that takes connections and says nothing holds nobody up for long, also if it is the only one that is known.
func TestSilentNode(t *testing.T) {
	end := make(chan struct{})
	silent := httptest.NewServer(rawhttp.AsNode(func(http.ResponseWriter, *http.Request) { <-end }))
	t.Cleanup(silent.Close)
	t.Cleanup(func() { close(end) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // without giving up it takes 68 s
	defer cancel()
	t.Setenv(endpointVariable, silent.URL)
	runIn(ctx, "", "status").expect(t, "alone", exitFailed, "", "cartwheel: no node responded ("+silent.URL+": ", "may be hung, paused", "--endpoint")
	runIn(ctx, "", "put", "b", "k", "v").expect(t, "a write", exitFailed, "", "may or may not have been stored", "--request-id")
	startAnswering(t, "/cluster", wellStatus)
	t.Setenv(endpointVariable, silent.URL+","+os.Getenv(endpointVariable))
	if got := runIn(ctx, "", "status", "--check"); got.code != exitDone {
		t.Errorf("beside another node: %+v", got)
	}
}

// Right after a crash, only the findings show that a member does not respond.
func TestStatusCountAgreesWithFindings(t *testing.T) {
	startAnswering(t, "/cluster", `{"ready":true,"members":[{"name":"n1","alive":true,"calls":"ok"},{"name":"n2","alive":true,"calls":"ok"}],
		"verdict":{"state":"trouble","findings":[{"state":"trouble","kind":"silent","member":"n2","what":"n2 is unresponsive","do":"check it"}]}}`)
	got := cartwheel(t, "", "status")
	if !strings.Contains(got.stdout, "; 1 of 2 members up\n") || !regexp.MustCompile(`(?m)^n2 +unresponsive `).MatchString(got.stdout) {
		t.Errorf("%+v", got)
	}
}

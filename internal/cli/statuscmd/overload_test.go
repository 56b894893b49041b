package statuscmd_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cli"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

const overloadWarnings = "warning: n1 is \\x1b[31mbusy; wait\nwarning: a key is hot; split it\n"

var overloadedStatus = strings.Replace(clitest.HealthyStatus, "{", `{"risks":[
	{"state":"warning","kind":"overload","what":"n1 is \u001b[31mbusy","do":"wait"},
	{"state":"warning","kind":"zones","what":"there is one zone","do":"add zones"},
	{"state":"warning","kind":"hot_key","what":"a key is hot","do":"split it"}],`, 1)

// serveStatuses starts a node that responds to each request for /cluster with the result of status.
func serveStatuses(t *testing.T, status func() string) {
	srv := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		body := "{}"
		if r.URL.Path == "/cluster" {
			body = status()
		}
		_, _ = fmt.Fprint(w, body)
	}))
	t.Setenv(config.EndpointVariable, srv.URL)
}

func TestOverloadIsShownAndFailsNoCheck(t *testing.T) {
	serveStatuses(t, func() string { return overloadedStatus })

	for _, command := range []string{"status", "top"} {
		got := interruptAtOutput(t, command)
		if got.Code != exit.OK || !strings.Contains(got.Stdout, "healthy: fine\n"+overloadWarnings) {
			t.Errorf("%s: %+v", command, got)
		}
	}
	if got := clitest.Run(t, "", "doctor"); got.Code != exit.OK || !strings.Contains(got.Stdout, "a key is hot") {
		t.Errorf("doctor: %+v", got)
	}
	clitest.Run(t, "", "status", "--check").Expect(t, "the check", exit.OK, "healthy: fine\n")
}

func TestStatusWatchShowsANewOverload(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	var hasPrinted atomic.Bool
	serveStatuses(t, func() string {
		if hasPrinted.Load() {
			return overloadedStatus
		}
		return clitest.HealthyStatus
	})
	out := interruptingWriter{interrupt: func() {
		if hasPrinted.Swap(true) {
			cancel()
		}
	}}

	code := cli.Run(ctx, clitest.Version, []string{"status", "--watch"}, strings.NewReader(""), &out, io.Discard)
	if code != exit.OK || !strings.Contains(out.text.String(), overloadWarnings) {
		t.Errorf("exit code %d after %s", code, &out.text)
	}
}

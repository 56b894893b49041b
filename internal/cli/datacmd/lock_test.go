package datacmd_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

// The node advises a retry with the same request id, but "lock" has no flag for that id.
func TestLockWithUnknownOutcomeOmitsTheAdviceOfTheNode(t *testing.T) {
	node := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Cartwheel-Outcome", "unknown")
		http.Error(w, "the outcome is unknown; repeat the request with the same request id\nBecause: n2 is down", http.StatusServiceUnavailable)
	}))
	got := clitest.Run(t, "", "lock", "b", "k", "--endpoint", node.URL, "--", os.Args[0], "-test.run=^$")
	got.Expect(t, "lock", exit.Quorum, "", "the command was not run", "the lock could not be acquired", "Because: n2 is down")
	if strings.Contains(got.Stderr, "request id") {
		t.Errorf("the message advises a request id:\n%s", got.Stderr)
	}
}

func TestLockAcceptsTheTTLsOfOtherCommands(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		http.Error(w, "ttl="+r.Header.Get("X-Cartwheel-Expires"), http.StatusBadRequest)
		return true
	}
	for flag, want := range map[string]string{"--wait=0s": "+30000ms", "--ttl=45": "+45000ms", "--ttl=1d": "+86400000ms", "--ttl=1.5s": "+1500ms"} {
		clitest.Run(t, "", "lock", "b", "k", flag, "--", os.Args[0]).Expect(t, flag, exit.Failed, "", "ttl="+want)
	}
}

func TestLockHelpGivesTheWidthOfTokens(t *testing.T) {
	if help := clitest.Run(t, "", "lock", "--help").Stdout; !strings.Contains(help, "64-bit") {
		t.Errorf("the help is:\n%s", help)
	}
}

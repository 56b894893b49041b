package datacmd_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestOnlyAGeneratedIDMarksAFirstAttempt(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		w.Header().Set("X-Cartwheel-Outcome", "not-applied")
		http.Error(w, "precondition failed\nattempt=("+r.Header.Get("X-Cartwheel-Attempt")+")", http.StatusPreconditionFailed)
		return true
	}
	for line, want := range map[string]string{
		"put b k v --type t --if-absent": "(1)",
		"delete b k --type consistent":   "(1)",
		"put b k v":                      "(1)",
		"put b k v --replace=false":      "(1)",
		"put b k v --context c":          "(1)",
		"delete b k":                     "(1)",
		"put b k v --type t --if-absent --request-id " + client.NewRequestID(): "()",
		"delete b k --type consistent --request-id " + client.NewRequestID():   "()",
	} {
		clitest.Run(t, "", strings.Fields(line)...).Expect(t, line, exit.Condition, "", "attempt="+want)
	}
}

func TestForgottenWriteIsUnknownAndIsNotRetried(t *testing.T) {
	timedID := regexp.MustCompile(`^[0-9a-f]{12}8ca79e[0-9a-f]{14}$`)
	var ids []string
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		ids = append(ids, r.Header.Get("X-Cartwheel-Request-Id"))
		w.Header().Set("X-Cartwheel-Outcome", "unknown")
		http.Error(w, "forgotten", http.StatusConflict)
		return true
	}

	for _, line := range []string{"put b k v", "delete b k", "incr b k --type counters"} {
		ids = nil
		clitest.Run(t, "", strings.Fields(line)...).Expect(t, line, exit.Unknown, "", "read the key before writing again")
		if len(ids) != 1 || !timedID.MatchString(ids[0]) {
			t.Errorf("%s has sent the ids %q, want one timed id", line, ids)
		}
	}
}

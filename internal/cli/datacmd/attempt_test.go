package datacmd_test

import (
	"net/http"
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
		"put b k v --replace=false":      "()",
		"put b k v --context c":          "()",
		"put b k v --type t --if-absent --request-id " + client.NewRequestID(): "()",
		"delete b k --type consistent --request-id " + client.NewRequestID():   "()",
	} {
		clitest.Run(t, "", strings.Fields(line)...).Expect(t, line, exit.Condition, "", "attempt="+want)
	}
}

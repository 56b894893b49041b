package bulkcmd_test

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// startNodeWithoutV1 starts a fake node that rejects the paths below /v1, as version 0.7.0 does.
func startNodeWithoutV1(t *testing.T) *clitest.FakeNode {
	f := clitest.StartFakeNode(t)
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		isV1 := strings.HasPrefix(r.URL.Path, "/v1/")
		if isV1 {
			http.Error(w, `{"error":"there is no such resource"}`, http.StatusNotFound)
		}
		return isV1
	}
	return f
}

// A put without a context would fail in a bucket with require_context, and would add a sibling while most owners are down.
func TestLoadReplacesWithAContext(t *testing.T) {
	f := clitest.StartFakeNode(t)
	for _, value := range []string{"old", "new"} {
		if got := clitest.Run(t, `{"key":"k","value":"`+value+`"}`, "load", "b", "-", "--replace"); got.Code != 0 {
			t.Fatalf("%+v", got)
		}
	}
	if last := f.Puts[len(f.Puts)-1]; last.Header.Get("X-Riak-Vclock") == "" {
		t.Errorf("the write to %s has no context", last.URL.Path)
	}
}

func TestPutCannotReplaceAtAnOlderNode(t *testing.T) {
	f := startNodeWithoutV1(t)
	clitest.Run(t, "", "put", "b", "k", "v", "--replace").Expect(t, "put", 1, "", "needs version 0.8.0", "upgrade that node")
	if len(f.Puts) > 0 {
		t.Errorf("the node has stored %d values", len(f.Puts))
	}
}

package bulkcmd_test

import (
	"net/http"
	"slices"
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

func TestLoadLetsTheNodeReplace(t *testing.T) {
	f := clitest.StartFakeNode(t)
	records := `{"key":"plain","value":"v","context":"exported"}` + "\n" + `{"key":"form","value":"v","content_type":"multipart/form-data"}`
	if got := clitest.Run(t, records, "load", "b", "-", "--replace", "--clients", "1"); got.Code != 0 {
		t.Fatalf("%+v", got)
	}
	var puts []string
	for _, r := range f.Puts {
		puts = append(puts, r.URL.Path+r.Header.Get("X-Riak-Vclock"))
	}
	if want := []string{"/v1/buckets/b/keys/plain", "/buckets/b/keys/form"}; !slices.Equal(puts, want) {
		t.Errorf("the paths and contexts of the writes are %q, want %q", puts, want)
	}
}

func TestPutCannotReplaceAtAnOlderNode(t *testing.T) {
	f := startNodeWithoutV1(t)
	clitest.Run(t, "", "put", "b", "k", "v", "--replace").Expect(t, "put", 1, "", "needs version 0.8.0", "upgrade that node")
	if len(f.Puts) > 0 {
		t.Errorf("the node has stored %d values", len(f.Puts))
	}
}

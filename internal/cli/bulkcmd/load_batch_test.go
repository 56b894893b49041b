package bulkcmd_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

// Records are sent in batches, but each record succeeds or fails individually.
func TestLoadStoresBatches(t *testing.T) {
	f := clitest.StartFakeNode(t)
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		refuse := strings.HasSuffix(r.URL.Path, "/k7")
		if refuse {
			w.WriteHeader(http.StatusConflict)
			_, _ = io.WriteString(w, "the object has too many siblings\n")
		}
		return refuse
	}
	var in strings.Builder
	for i := range 250 {
		fmt.Fprintf(&in, "{\"key\":\"k%d\",\"value\":\"v%d\"}\n", i, i)
	}
	got := clitest.Run(t, in.String(), "load", "b", "-", "--batch", "100", "--clients", "1")
	if got.Code != exit.Failed || !strings.HasPrefix(got.Stdout, "stored 249, failed 1 (") || !strings.HasPrefix(got.Stderr, "line 8: key \"k7\": ") {
		t.Errorf("got %+v", got)
	}
	if !slices.Equal(f.Batches, []int{100, 100, 50}) {
		t.Errorf("batches of %v lines", f.Batches)
	}
	for i := range 250 {
		if v := f.Values(fmt.Sprintf("/buckets/b/keys/k%d", i)); i != 7 && (len(v) != 1 || v[0] != fmt.Sprintf("v%d", i)) {
			t.Errorf("k%d holds %q", i, v)
		}
	}
	clitest.Run(t, "", "load", "b", "-", "--batch", "0").Expect(t, "--batch", exit.Usage, "", "--batch 0 is not between 1 and 1000")
}

// Only the records that failed temporarily are sent again, with their original request ids.
func TestLoadRetriesOnlyFailedRecords(t *testing.T) {
	f := clitest.StartFakeNode(t)
	tries, ids := map[string]int{}, map[string]string{}
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		if r.Method != http.MethodPut {
			return false
		}
		tries[r.URL.Path]++
		id := r.Header.Get("X-Cartwheel-Request-Id")
		if before := ids[r.URL.Path]; before != "" && before != id {
			t.Errorf("%s has a new request id", r.URL.Path)
		}
		ids[r.URL.Path] = id
		again := strings.HasSuffix(r.URL.Path, "5") && tries[r.URL.Path] < 3
		if again {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, "W-value unsatisfied: 1/2\n")
		}
		return again
	}
	var in strings.Builder
	for i := range 20 {
		fmt.Fprintf(&in, "{\"key\":\"k%d\",\"value\":\"v\"}\n", i)
	}
	if got := clitest.Run(t, in.String(), "load", "b", "-"); got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 20, failed 0 (") {
		t.Errorf("got %+v", got)
	}
	if !slices.Equal(f.Batches, []int{20, 2, 2}) {
		t.Errorf("batches of %v lines", f.Batches)
	}
}

// A record that cannot be encoded must not prevent the rest of its batch from being stored.
func TestLoadWithLineThatCannotBeSent(t *testing.T) {
	clitest.StartFakeNode(t)
	in := `{"key":"a","value":"1"}
{"key":"b","value":"1","meta":{"not a name":"x"}}
{"key":"c","value":"1"}
`
	got := clitest.Run(t, in, "load", "b", "-")
	if got.Code != exit.Failed || !strings.HasPrefix(got.Stdout, "stored 2, failed 1 (") || !strings.HasPrefix(got.Stderr, "line 2: key \"b\": ") || !strings.Contains(got.Stderr, "not a name") {
		t.Errorf("got %+v", got)
	}
}

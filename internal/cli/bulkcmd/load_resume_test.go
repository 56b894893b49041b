package bulkcmd_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// stopHalfway loads a file of 100 records into a node that fails after the first 50. It returns the
// arguments that continue the load.
func stopHalfway(t *testing.T, f *clitest.FakeNode, file string) (resume []string) {
	var records strings.Builder
	for i := range 100 {
		fmt.Fprintf(&records, `{"key":"k%d","value":"v"}`+"\n", i)
	}
	if err := os.WriteFile(file, []byte(records.String()), 0o600); err != nil {
		t.Fatal(err)
	}

	f.Intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
		hasFailed := len(f.Puts) >= 50
		if hasFailed {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return hasFailed
	}
	got := clitest.Run(t, "", "load", "b", file, "--clients", "1", "--batch", "10", "--retry-for", "1ms")

	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Intercept = nil

	point := regexp.MustCompile(`to continue the load, run: cartwheel load b .* --resume (\S+)`).FindStringSubmatch(got.Stderr)
	if point == nil {
		t.Fatalf("%+v", got)
	}
	return []string{"load", "b", file, "--resume", point[1]}
}

func TestResumedLoadChecksTheFileAndTheBucket(t *testing.T) {
	for name, c := range map[string]struct {
		change func(f *clitest.FakeNode, file string) error
		code   int
		text   string
	}{
		"no change": {func(*clitest.FakeNode, string) error { return nil }, 0, "skipped 50 records"},
		"one key was deleted": {func(f *clitest.FakeNode, _ string) error {
			delete(f.Objects, "/buckets/b/keys/k2")
			return nil
		}, 0, "skipped 50 records"},
		"the bucket was dropped": {func(f *clitest.FakeNode, _ string) error {
			clear(f.Objects)
			return nil
		}, 1, "sampled keys of the interrupted load have no value"},
		"later records were removed": {func(_ *clitest.FakeNode, file string) error { return os.Truncate(file, 2000) }, 1, "nothing was stored"},
	} {
		t.Run(name, func(t *testing.T) {
			f, file := clitest.StartFakeNode(t), filepath.Join(t.TempDir(), "in.jsonl")
			resume := stopHalfway(t, f, file)

			f.Mu.Lock()
			err := c.change(f, file)
			f.Mu.Unlock()
			if err != nil {
				t.Fatal(err)
			}

			if got := clitest.Run(t, "", resume...); got.Code != c.code || !strings.Contains(got.Stderr, c.text) {
				t.Errorf("%+v", got)
			}
		})
	}
}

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

	point := regexp.MustCompile(`to continue the load, run: cartwheel load b .* --endpoint=http\S+ --resume (\S+)`).FindStringSubmatch(got.Stderr)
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
		"no change": {func(*clitest.FakeNode, string) error { return nil }, 0, "stored 50, failed 0, unchanged 50"},
		"one key was deleted": {func(f *clitest.FakeNode, _ string) error {
			delete(f.Objects, "/buckets/b/keys/k2")
			return nil
		}, 1, `line 3: key "k2": the key has no value`},
		"the bucket was dropped": {func(f *clitest.FakeNode, _ string) error {
			clear(f.Objects)
			return nil
		}, 1, "stored 50, failed 50"},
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

			if got := clitest.Run(t, "", resume...); got.Code != c.code || !strings.Contains(got.Stdout+got.Stderr, c.text) {
				t.Errorf("%+v", got)
			}
		})
	}
}

// The records that the first run has stored now conflict with the file, so the same command could never succeed.
func TestLoadOfACorrectedFileAdvisesReplace(t *testing.T) {
	clitest.StartFakeNode(t)
	const input = "key,value\n,no key\na,1\n"
	stopped := clitest.Run(t, input, "load", "b", "-", "--stop-on-error")
	position := regexp.MustCompile(`--resume (\S+)`).FindStringSubmatch(stopped.Stderr)
	if position == nil {
		t.Fatalf("%+v", stopped)
	}
	clitest.Run(t, "", "put", "b", "a", "1")

	got := clitest.Run(t, "key,value\nz,2\na,2\n", "load", "b", "-", "--stop-on-error", "--resume", position[1])
	if got.Code != 1 || !strings.Contains(got.Stderr, "with --replace and without --resume") || strings.Contains(got.Stderr, "to continue") {
		t.Errorf("%+v", got)
	}
}

package benchcmd_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
	results "cartwheel/internal/tools/bench/result"
)

// startBenchNode starts a fake one-node cluster that accepts every write and finds every key, and
// makes it the endpoint. If status is not 0, object requests get that status instead. The result
// counts the object requests.
func startBenchNode(t *testing.T, status int) *atomic.Int64 {
	t.Helper()
	objects := &atomic.Int64{}
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.URL.Path == "/cluster":
			_, _ = io.WriteString(w, `{"cluster":"c","node":"n1","ready":true,"n":3,"partitions":64,"version":"v1","durability":"os","cores":2,"members":[{"name":"n1","alive":true}]}`)
		case strings.HasSuffix(r.URL.Path, "/props") && r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"props":{"allow_mult":false,"n_val":1}}`)
		case strings.HasSuffix(r.URL.Path, "/props"):
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Has("confirm"):
			_, _ = io.WriteString(w, `{"done":true}`)
		case strings.HasPrefix(r.URL.Path, "/buckets/"):
			objects.Add(1)
			w.Header().Set("X-Cartwheel-Receipt", "n=3")
			if status != 0 {
				w.WriteHeader(status)
			} else if r.Method == http.MethodPut {
				w.WriteHeader(http.StatusNoContent)
			} else {
				_, _ = io.WriteString(w, "value")
			}
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv(config.EndpointVariable, srv.URL)
	return objects
}

// runShortBench runs bench just long enough for every configuration to complete an operation. It
// also returns the duration that it used.
func runShortBench(t *testing.T, args ...string) (r clitest.Result, length string) {
	t.Helper()
	retryWithLongerLoad(100*time.Millisecond, func(l string) bool {
		r, length = clitest.Run(t, "", append([]string{"bench", "--for", l, "--warm-up", "0s"}, args...)...), l
		return !strings.Contains(r.Stderr, "no operation was sent") && !strings.Contains(r.Stderr, "errors: unfinished ")
	})
	return r, length
}

func TestBenchOutputs(t *testing.T) {
	objects := startBenchNode(t, 0)
	dir := t.TempDir()
	file, page, charts := filepath.Join(dir, "run.json"), filepath.Join(dir, "r.html"), filepath.Join(dir, "png", "s")
	r, length := runShortBench(t, "--clients", "2", "--keys", "10", "--seed", "5", "--json", file, "--report", page, "--png", charts)
	r.Expect(t, "bench", exit.OK, r.Stdout, "wrote "+file, "wrote "+page, " charts in "+charts)
	if !strings.Contains(r.Stdout, "N=1 default") || objects.Load() == 0 {
		t.Errorf("%d requests, table\n%s", objects.Load(), r.Stdout)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var run results.Run
	if err := json.Unmarshal(text, &run); err != nil {
		t.Fatal(err)
	}
	if run.Schema != results.Schema || run.Cluster.Durability != "os" || run.Load.Seed != 5 || len(run.Cells) != 1 || run.Software.Version != clitest.Version {
		t.Errorf("%s", text)
	}
	want := fmt.Sprintf("cartwheel bench --clients=2 --for=%s --json=%s --keys=10 --png=%s --report=%s --seed=5 --warm-up=0s", length, file, charts, page)
	if run.Command != want {
		t.Errorf("command %s, want %s", run.Command, want)
	}
	if html, err := os.ReadFile(page); err != nil || !strings.Contains(string(html), "</html>") {
		t.Errorf("%v, %d bytes of report", err, len(html))
	}
	if pngs, err := filepath.Glob(filepath.Join(charts, "*.png")); err != nil || len(pngs) == 0 {
		t.Errorf("charts %v, %v", pngs, err)
	}
}

// With "--json -", standard output must contain only JSON.
func TestBenchJSON(t *testing.T) {
	startBenchNode(t, 0)
	r, _ := runShortBench(t, "--clients", "1", "--keys", "5", "--workload", "get", "--matrix", "r=1", "--matrix", "w=1", "--json", "-")
	var run results.Run
	if err := json.Unmarshal([]byte(r.Stdout), &run); err != nil || r.Code != exit.OK || len(run.Cells) != 2 {
		t.Errorf("exit code %d, %v:\n%s%s", r.Code, err, r.Stdout, r.Stderr)
	}
	if want := "--matrix='r=1 w=1' "; !strings.Contains(run.Command, want) || !strings.Contains(run.Command, fmt.Sprintf(" --seed=%d", run.Load.Seed)) {
		t.Errorf("command %s, want %s", run.Command, want)
	}
}

func TestBenchFailsIfNoOperationSucceeds(t *testing.T) {
	startBenchNode(t, http.StatusServiceUnavailable)
	r, _ := runShortBench(t, "--clients", "1")
	r.Expect(t, "no success", exit.Failed, r.Stdout, "cartwheel: no operation succeeded for N=1 default; errors: 503 ", `); see "cartwheel status"`)
	if !strings.Contains(r.Stdout, "N=1 default") {
		t.Errorf("no table:\n%s", r.Stdout)
	}
}

func TestBenchUsage(t *testing.T) {
	t.Setenv(config.ChaosVariable, "")
	objects := startBenchNode(t, 0)
	dir := t.TempDir()
	missing, file := filepath.Join(dir, "no", "run.json"), filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o666); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ args, words string }{
		{"x", "unexpected argument"},
		{"--workload scan", `unknown workload "scan"; the workloads are put, get, mixed:0.8, ycsb-a`},
		{"--matrix r=0", `--matrix "r=0": r=0: use a number from 1`},
		{"--matrix r=1, w=1", "unexpected argument"},
		{"--n 0", "n=0: use distinct numbers from 1 to 16"},
		{"--n 3 --matrix r=4", "R=4 is above N=3"},
		{"--n x", `--n "x" is not a comma-separated list of whole numbers; see "cartwheel bench --help"`},
		{"--seed -1", `--seed "-1" is not a whole number of 0 or more; see`},
		{"--for x", `--for "x" is not a duration such as 500ms, 5s or 2m; see`},
		{"--nope", "unknown flag: --nope"},
		{"--value 1k", `value size "1k": write bytes as 1024`},
		{"--for 0", "--for 0s: use a duration from 10ms to 24h"},
		{"--clients 0", "0 clients: choose from 1"},
		{"--keys 0", "0"},
		{"--target https://h:1,http://h:2", "either all targets must use https, or none"},
		{"--staleness", "use at least two nodes"},
		{"--staleness-for 1s", "--staleness-for requires --staleness"},
		{"--target http://h:1,h:1", `the target "http://h:1" is listed twice`},
		{"--during kill", "--local NODES, or --chaos"},
		{"--duration 5s", "unknown flag: --duration; did you mean --for?"},
		{"--local 3 --latency 20ms", "cartwheel chaos delay"},
		{"-w 9 -n 3", "--w: W=9 is above N=3"},
		{"--during kill --chaos http://127.0.0.1:1 --for 1s", "set --for to 1.5s or more"},
		{"--json " + missing, "the directory " + filepath.Dir(missing) + " does not exist; create it first"},
		{"--report -", `--report "-": specify a file name`},
		{"--json=", `--json "": specify a file name`},
		{"--json " + dir, `": specify a file name`},
		{"--report " + dir, `": specify a file name`},
		{"--png " + file, file + " is not a directory"},
		{"--png " + file + "/a/b", file + " is not a directory"},
		{"--r 4 --n 3", "--r: R=4 is above N=3, the number of replicas"},
		{"--W -1", `--w "-1": use a number from 1 to 16, one, quorum or all`},
		{"--r=", "--r is empty"},
		{"--r 1 --matrix all", "--matrix cannot be combined with --r or --w"},
		{"--quorum weak", `--quorum "weak": use sloppy, strict`},
		{"--latency regions", "--latency needs --local"},
		{"--zones 2", "--zones needs --local"},
		{"--local 6 --zones 1", "use 2 or 3 zones"},
		{"--local 6 --r local_quorum", "every member has a zone"},
		{"--local 6 --zones 3 --n 2", "a replica in each of the 3 zones, but N is 2"},
		{"--local 6 --zones 2 --ring-aware", "would send requests to other zones"},
		{"--matrix w=local_quorum,pw=2", "cannot be measured with pr, pw or dw"},
		{"--matrix pr=each_quorum", "r and w also accept"},
		{"--local 0", "--local 0: choose from 1 to 16 nodes"},
		{"--local 3 --latency moon", "lan, zones"},
		{"--local 3 --w 4", "--w: W=4 is above N=3"},
		{"--local 2 --r 3", "--r: R=3 is above N=2"},
		{"--local 3 --n 5", "N=5 needs at least 5 nodes, and the cluster has 3"},
		{"--local 3 --target h:1", "--target cannot be combined with --local"},
		{"--local 3 --keep", "--keep cannot be combined with --local"},
		{"--local 1 --during kill", "--during needs at least two nodes"},
		{"--png=", `--png "": specify a directory`},
	} {
		r := clitest.Run(t, "", append([]string{"bench"}, strings.Fields(tc.args)...)...)
		r.Expect(t, tc.args, exit.Usage, "", "cartwheel: ", tc.words)
	}
	if objects.Load() > 0 {
		t.Errorf("%d requests were sent despite the usage errors", objects.Load())
	}
	// This error cannot be a usage error, because the size of the cluster is known only after
	// connecting.
	clitest.Run(t, "", "bench", "--n", "3").Expect(t, "--n 3", exit.Failed, "", "cartwheel: N=3 needs at least 3 nodes, and the cluster has 1")
	clitest.Run(t, "", "bench", "--target", "http://127.0.0.1:1").Expect(t, "no node", exit.Failed, "", "cartwheel: no response (dial tcp 127.0.0.1:1: ", "list only running nodes in --target")
}

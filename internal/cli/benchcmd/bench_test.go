package benchcmd_test

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestBenchUsage(t *testing.T) {
	t.Setenv(config.ChaosVariable, "")
	objects := clitest.StartBenchNode(t, 0)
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
		{"-n 100000", "--n counts the replicas of a key"},
		{"--plot out.png", "did you mean --report FILE or --png DIRECTORY?"},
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
		{"--writes plain", "use with-context, without-context or both"},
		{"--writes without-context --workload get", "needs a workload with plain writes"},
		{"--staleness-for 1s", "--staleness-for requires --staleness"},
		{"--target http://h:1,h:1", `the target "http://h:1" is listed twice`},
		{"--during kill", "--local NODES, or --chaos"},
		{"--duration 5s", "unknown flag: --duration; did you mean --for?"},
		{"--local 3 --latency 20ms,60ms", "cartwheel chaos delay"},
		{"-w 9 -n 3", "--w: W=9 is above N=3"},
		{"--during kill --chaos http://127.0.0.1:1 --for 1s", "set --for to 1.5s or more"},
		{"--json " + missing, "the directory " + filepath.Dir(missing) + " does not exist; create it first"},
		{"--report -", `--report "-": specify a file name`},
		{"--json=", "--json is empty"},
		{"--json " + dir, `": specify a file name`},
		{"--report " + dir, `": specify a file name`},
		{"--csv out.csv --workload indexes", "--workload indexes cannot be combined with --csv"},
		{"--png " + file, file + " is not a directory"},
		{"--png " + file + "/a/b", file + " is not a directory"},
		{"--r 4 --n 3", "--r: R=4 is above N=3, the number of replicas"},
		{"--W -1", `--w "-1": use a number from 1 to 16, one, quorum or all`},
		{"--r 1-3", "ranges are not supported; list each quorum, as in --r 1,2,3"},
		{"--r=", "--r is empty"},
		{"--r 1 --matrix all", "--matrix cannot be combined with --r or --w"},
		{"--quorum weak", `--quorum "weak": use sloppy, strict`},
		{"--count 0", "--count 0: choose from 1 to 100 rounds"},
		{"--during kill:0", "use a positive number of nodes"},
		{"--during cut:2", "only kill and pause accept a number"},
		{"--n 1,3 --r 4", "R=4 is above N=3"},
		{"--benchstat -", "specify a file name"},
		{"--workload indexes --count 2", "cannot be combined with --count"},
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
		{"--png=", "--png is empty"},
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

func TestBenchWarnsOfAnotherFormatsExtension(t *testing.T) {
	clitest.StartBenchNode(t, 0)
	for args, wantWarning := range map[string]bool{
		"--report out.csv": true, "--report out.PDF": true, "--report out.txt": true, "--json out.html": true, "--csv out.json": true,
		"--report out.htm": false, "--json out.txt": false, "--json -": false, "--csv out": false,
	} {
		// The cluster is too small for N=3, so the command accepts its flags but measures nothing.
		r := clitest.Run(t, "", strings.Fields("bench --n 3 "+args)...)
		r.Expect(t, args, exit.Failed, "", "N=3 needs at least 3 nodes")
		if strings.Contains(r.Stderr, "warning: "+args+": the extension names another format") != wantWarning {
			t.Errorf("%s: got %q, want a warning: %t", args, r.Stderr, wantWarning)
		}
	}
}

func TestBenchHelpFits80Columns(t *testing.T) {
	help := clitest.Run(t, "", "bench", "--help").Stdout
	if !strings.Contains(help, "--warm-up duration") || !strings.Contains(help, "--token-file file") {
		t.Errorf("the help lacks flags:\n%s", help)
	}

	for line := range strings.SplitSeq(help, "\n") {
		if len(line) > 80 {
			t.Errorf("a line has %d columns: %s", len(line), line)
		}
	}
}

func TestBenchThatLeavesItsBucketsExitsWith7(t *testing.T) {
	clitest.StartBenchNode(t, 0)
	target, err := url.Parse(os.Getenv(config.EndpointVariable))
	if err != nil {
		t.Fatal(err)
	}

	proxy := httputil.NewSingleHostReverseProxy(target)
	server := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("confirm") {
			r.URL.Path, r.URL.RawQuery = "/missing", ""
		}
		proxy.ServeHTTP(w, r)
	}))

	args := "bench --workload put --count 1 --for 300ms --warm-up 0 --keys 5 --clients 1 --target " + server.URL
	got := clitest.RunContext(t.Context(), "", strings.Fields(args)...)
	if got.Code != exit.Partial || got.Stdout == "" || !strings.Contains(got.Stderr, "could not drop the test buckets") {
		t.Errorf("%+v", got)
	}
}

package main

import (
	"encoding/json"
	"errors"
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
	"unicode/utf8"

	"github.com/spf13/pflag"

	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/internal/tools/bench"
	results "cartwheel/internal/tools/bench/result"
)

// startBenched serves a cluster of one node that takes all writes and finds everything, and makes
// it the one that commands talk to. It answers objects with the status, unless that is 0.
func startBenched(t *testing.T, status int) *atomic.Int64 {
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
	t.Setenv(endpointVariable, srv.URL)
	return objects
}

// benchSome runs bench for so long that every cell has an operation, and returns that length, too.
func benchSome(t *testing.T, args ...string) (r result, length string) {
	t.Helper()
	longEnough(100*time.Millisecond, func(l string) bool {
		r, length = cartwheel(t, "", append([]string{"bench", "--for", l, "--warm-up", "0s"}, args...)...), l
		return !strings.Contains(r.stderr, "no operation was sent") && !strings.Contains(r.stderr, "errors: unfinished ")
	})
	return r, length
}

func TestBenchOutputs(t *testing.T) {
	objects := startBenched(t, 0)
	dir := t.TempDir()
	file, page, charts := filepath.Join(dir, "run.json"), filepath.Join(dir, "r.html"), filepath.Join(dir, "png", "s")
	r, length := benchSome(t, "--clients", "2", "--keys", "10", "--seed", "5", "--json", file, "--report", page, "--png", charts)
	r.expect(t, "bench", exitDone, r.stdout, "wrote "+file, "wrote "+page, " charts in "+charts)
	if !strings.Contains(r.stdout, "N=1 default") || objects.Load() == 0 {
		t.Errorf("%d requests, table\n%s", objects.Load(), r.stdout)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var run results.Run
	if err := json.Unmarshal(text, &run); err != nil {
		t.Fatal(err)
	}
	if run.Schema != results.Schema || run.Cluster.Durability != "os" || run.Load.Seed != 5 || len(run.Cells) != 1 || run.Software.Version != version {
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

// What is on the standard output is JSON and nothing else.
func TestBenchJSON(t *testing.T) {
	startBenched(t, 0)
	r, _ := benchSome(t, "--clients", "1", "--keys", "5", "--workload", "get", "--matrix", "r=1", "--matrix", "w=1", "--json", "-")
	var run results.Run
	if err := json.Unmarshal([]byte(r.stdout), &run); err != nil || r.code != exitDone || len(run.Cells) != 2 {
		t.Errorf("exit code %d, %v:\n%s%s", r.code, err, r.stdout, r.stderr)
	}
	if want := "--matrix='r=1 w=1' "; !strings.Contains(run.Command, want) || !strings.Contains(run.Command, fmt.Sprintf(" --seed=%d", run.Load.Seed)) {
		t.Errorf("command %s, want %s", run.Command, want)
	}
}

// A cell in which nothing succeeded is no measurement.
func TestBenchBarren(t *testing.T) {
	startBenched(t, http.StatusServiceUnavailable)
	r, _ := benchSome(t, "--clients", "1")
	r.expect(t, "barren", exitFailed, r.stdout, "cartwheel: no operation succeeded for N=1 default; errors: 503 ", `); see "cartwheel status"`)
	if !strings.Contains(r.stdout, "N=1 default") {
		t.Errorf("no table:\n%s", r.stdout)
	}
}

func TestBenchUsage(t *testing.T) {
	t.Setenv(chaosVariable, "")
	objects := startBenched(t, 0)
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
		{"--n x", `--n "x": use whole numbers separated by commas; see "cartwheel bench --help"`},
		{"--seed -1", `--seed "-1": use a whole number of 0 or more; see`},
		{"--for x", `--for "x": use a duration such as 500ms, 10s or 2m; see`},
		{"--nope", "unknown flag: --nope"},
		{"--value 1k", `value size "1k": write bytes as 1024`},
		{"--for 0", "--for 0s: choose from 10ms to 24h for each configuration"},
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
		{"--during kill --chaos http://127.0.0.1:1 --for 1s", "choose 1.5s or more"},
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
		r := cartwheel(t, "", append([]string{"bench"}, strings.Fields(tc.args)...)...)
		r.expect(t, tc.args, exitUsage, "", "cartwheel: ", tc.words)
	}
	if objects.Load() > 0 {
		t.Errorf("%d requests were sent all the same", objects.Load())
	}
	// Only the cluster knows that there are no three members.
	cartwheel(t, "", "bench", "--n", "3").expect(t, "--n 3", exitFailed, "", "cartwheel: N=3 needs at least 3 nodes, and the cluster has 1")
	cartwheel(t, "", "bench", "--target", "http://127.0.0.1:1").expect(t, "nobody", exitFailed, "", "cartwheel: no response (dial tcp 127.0.0.1:1: ", "list only running nodes in --target")
}

// The flags of earlier releases keep their defaults. Only --r, --w and --local choose those for comparing quorums.
func TestBenchDefaults(t *testing.T) {
	const twoNodes = "--target a:1,b:1 "
	for args, want := range map[string]string{
		twoNodes:                                 "put, 64 clients, 2s+10s, staleness false 5s, matrix default, strict false",
		twoNodes + "--matrix R=2,W=2 --n 2":      "put, 64 clients, 2s+10s, staleness false 5s, matrix R=2,W=2, strict false",
		twoNodes + "--r 2":                       "mixed:0.5, 4 clients, 500ms+3s, staleness true 2s, matrix , strict false",
		twoNodes + "--w 2 --rate 100":            "mixed:0.5, 64 clients, 500ms+3s, staleness true 2s, matrix , strict false",
		"--target a:1 --w 1,2,3":                 "mixed:0.5, 2 clients, 500ms+3s, staleness false 2s, matrix , strict false",
		"--local 3 --during kill":                "mixed:0.5, 6 clients, 500ms+9s, staleness true 2s, matrix classic, strict false",
		"--local 5 --during kill,partition":      "mixed:0.5, 10 clients, 500ms+15s, staleness true 2s, matrix classic, strict true",
		"--local 5 --during cut --quorum sloppy": "mixed:0.5, 10 clients, 500ms+9s, staleness true 2s, matrix classic, strict false",
		"--local 3 --matrix all --workload get --clients 9 --for 1s --warm-up 0 --staleness=false": "get, 9 clients, 0s+1s, staleness false 2s, matrix all, strict false",
	} {
		var o benchOptions
		f := pflag.NewFlagSet("bench", pflag.ContinueOnError)
		addBenchFlags(f, &o)
		noCredentials := &remote{credentials: func() (credentials, error) { return credentials{}, nil }}
		if err := errors.Join(f.Parse(strings.Fields(args)), o.complete(f, noCredentials)); err != nil {
			t.Errorf("%s: %v", args, err)
		}
		c := o.cfg
		got := fmt.Sprintf("%s, %d clients, %v+%v, staleness %v %v, matrix %s, strict %v",
			c.Workload, c.Clients, c.WarmUp, c.For, c.Staleness, c.StalenessFor, c.Matrix, c.AddStrict)
		if got != want {
			t.Errorf("%s:\n got %s\nwant %s", args, got, want)
		}
	}
}

func TestBenchLine(t *testing.T) {
	cell := bench.Progress{Phase: "measuring", Cell: 3, Cells: 9, Name: "N=3 R=1 W=3", Ops: 10, Rate: 5123.4, P50: 1234567, P99: 89 * time.Millisecond, Errors: 2, Share: .2512, Left: 81234 * time.Millisecond}
	fault := cell
	fault.Fault = "kill n3"
	for want, p := range map[string]bench.Progress{
		"asking the nodes":                                    {Phase: "asking the nodes", Cells: 9, Left: time.Minute},
		"writing the keys: 4000 of 10000":                     {Phase: "writing the keys", Filled: 4000, Keys: 10000, Cell: 2},
		"x (1 of 2), staleness, 50%":                          {Phase: "staleness", Cell: 1, Cells: 2, Name: "x", Share: .5},
		"x (1 of 2), warm-up: 0/s, p50 –, p99 –, 1 error, 0%": {Phase: "warm-up", Cell: 1, Cells: 2, Name: "x", Errors: 1, Left: 400 * time.Millisecond},
		"N=3 R=1 W=3 (3 of 9), measuring: 5123/s, p50 1.23 ms, p99 89.0 ms, 2 errors, 25%, about 1m21s left":                cell,
		"N=3 R=1 W=3 (3 of 9), measuring during kill n3: 5123/s, p50 1.23 ms, p99 89.0 ms, 2 errors, 25%, about 1m21s left": fault,
	} {
		if got := benchLine(p, true); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
	if benchShare(bench.Progress{Filled: 1, Keys: 4, Share: .9}) != .25 || benchShare(cell) != .2512 {
		t.Error("wrong share")
	}
}

// Every tick writes once, and no line is as long as the terminal is wide: one that wraps scrolls.
func TestBenchBar(t *testing.T) {
	p := bench.Progress{Phase: "measuring", Cell: 3, Cells: 9, Name: "N=3 R=1 W=3", Ops: 10, Rate: 5123.4, P50: 123456, P99: 89 * time.Millisecond, Share: .25, Left: time.Minute, Fault: "pause n3"}
	for _, width := range []int{10, 40, 80, 100, 200} {
		var w ticks
		show, finish := benchBar(&w, func() int { return width })
		for i := range 5 {
			p.Share = float64(i) / 4
			show(p)
		}
		show(bench.Progress{Phase: "writing the keys", Filled: 1, Keys: 4})
		finish()
		for i, text := range w[:min(len(w), 6)] {
			line := strings.Trim(strings.TrimSuffix(text, "\x1b[0K"), "\r")
			if n := utf8.RuneCountInString(line); width >= 40 && n >= width || strings.Count(line, "%") != 1 || strings.ContainsAny(line, "\r\n\x1b") {
				t.Errorf("%d columns, tick %d: %d characters: %q", width, i, n, text)
			}
		}
		if len(w) != 7 || width == 200 && !strings.HasPrefix(w[1], "\r  25% |██        |  N=3 R=1 W=3 (3 of 9), measuring during pause n3: 5123/s, p50 123 µs, p99 89.0 ms, 0 errors, about 1m0s left ") || w[6] != "\x1b[2K\r" {
			t.Errorf("%d columns: %q", width, w)
		}
	}
}

// ticks are the writes that it gets.
type ticks []string

func (w *ticks) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

func TestShellWord(t *testing.T) {
	for word, want := range map[string]string{
		"": "''", "a-b_c.d/e:f,g=h@i%j+k": "a-b_c.d/e:f,g=h@i%j+k", "r=1 w=1": "'r=1 w=1'", "it's": `'it'\''s'`, "$x": "'$x'", "a$b": "'a$b'", "ü": "'ü'", "a\nb": "'a\nb'",
	} {
		if got := shellWord(word); got != want {
			t.Errorf("%q: %s, want %s", word, got, want)
		}
	}
}

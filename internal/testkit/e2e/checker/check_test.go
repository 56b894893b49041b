package checker

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// lwwLossLine matches the line in which the checker reports lost writes in the last-write-wins
// bucket.
var lwwLossLine = regexp.MustCompile(`lww: last-write-wins lost [1-9]\d* of [1-9]\d* acknowledged adds \(\d+\.\d%\)`)

// The checker must find no violation on a healthy cluster, but must report the lost writes of the
// last-write-wins bucket. Every line of its history must have the documented format, and --judge
// must reproduce the result from that history.
func TestCheckPassesOnHealthyCluster(t *testing.T) {
	length := "5s"
	if longtest.Enabled() {
		length = "10s"
	}
	d := lab.StartDev(t)
	d.AwaitReady(t)
	var endpoints []string
	for i := range 3 {
		endpoints = append(endpoints, "http://"+d.HTTPAddr(i))
	}
	file := filepath.Join(t.TempDir(), "history.ndjson")
	p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{
		"check", "--keep", "--for", length, "--seed", "11", "--history", file, "--endpoint", strings.Join(endpoints, ","),
	}})
	out := p.Stdout.String()
	if code != 0 || !strings.Contains(out, "\nclean: no violations in ") {
		t.Fatalf("exit code %d:\n%s%s", code, out, p.Stderr.String())
	}
	if !lwwLossLine.MatchString(out) {
		t.Errorf("no loss was reported for the last-write-wins bucket:\n%s", out)
	}
	t.Log(strings.TrimSpace(out))
	seen := readCheckHistory(t, file, endpoints)
	for _, load := range []string{"sets", "register", "counter", "session", "lww"} {
		for _, kind := range []string{"read", "write", "final"} {
			if seen[load+" "+kind] == 0 {
				t.Errorf("the history has no %s of %s", kind, load)
			}
		}
	}
	replay, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{"check", "--judge", file}})
	if code != 0 || replay.Stdout.String() != out {
		t.Errorf("check --judge: exit code %d:\n%s", code, replay.Stdout.String())
	}
}

// The workloads on data types must be exact on a healthy cluster, although the clients repeat some
// requests. Both tools must drop their typed buckets afterwards.
func TestCheckAndBenchUseDataTypes(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	run := func(args ...string) string {
		t.Helper()
		p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: append(args, "--timeout", "1m", "--endpoint", d.HTTPAddr(0)+","+d.HTTPAddr(1))})
		if code != 0 || strings.Contains(p.Stderr.String(), "could not drop") {
			t.Fatalf("%v: exit code %d:\n%s%s", args, code, p.Stdout.String(), p.Stderr.String())
		}
		return p.Stdout.String()
	}
	out := run("check", "--workload", "datatypes", "--for", "2s", "--clients", "16", "--rate", "20", "--keys", "2")
	sum := regexp.MustCompile(`typed-counter: the sum is ([1-9]\d*) after (\d+) acknowledged increment.*result: exact`).FindStringSubmatch(out)
	if sum == nil || sum[1] != sum[2] || !regexp.MustCompile(`typed-set: .*result: exact`).MatchString(out) {
		t.Errorf("the results are not exact:\n%s", out)
	}
	for _, workload := range []string{"increment", "set-add"} { // The exit code is 1 if no operation succeeds.
		run("bench", "--workload", workload, "--keys", "4", "--clients", "2", "--rate", "50", "--warm-up", "0", "--for", "1s")
	}
	for _, typ := range []string{"counters", "sets"} {
		if body, err := lab.Get("http://" + d.HTTPAddr(0) + "/types/" + typ + "/buckets?buckets=true"); err != nil || strings.Contains(string(body), "-") {
			t.Errorf("the bucket type %s still has test buckets: %s, %v", typ, body, err)
		}
	}
}

// historyLine is one line of the checker's history file, in its documented format.
type historyLine struct {
	Type, Workload, Key, ID, Outcome, Endpoint, Receipt, Level, Digest string
	Client, Seq, Status                                                int
	Start, End                                                         int64
	Final                                                              bool
	Run                                                                *struct{ Seed uint64 }
}

// readCheckHistory validates every line of a history, and counts the operations by workload and
// type.
func readCheckHistory(t *testing.T, path string, endpoints []string) map[string]int {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	seen := map[string]int{}
	seq := map[int]int{}
	lastType := ""
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for n := 1; lines.Scan(); n++ {
		var l historyLine
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			t.Fatalf("line %d: %v", n, err)
		}
		if n == 1 && (l.Type != "run" || l.Run == nil || l.Run.Seed != 11) || strings.HasSuffix(lastType, "end") {
			t.Fatalf("line %d is out of place: %s", n, lines.Text())
		}
		lastType = l.Type
		if l.Type != "read" && l.Type != "write" {
			continue
		}
		if err := l.validate(endpoints, seq[l.Client]); err != nil {
			t.Fatalf("line %d: %v: %s", n, err, lines.Text())
		}
		seq[l.Client] = l.Seq
		kind := l.Type
		if l.Final {
			kind = "final"
		}
		seen[l.Workload+" "+kind]++
	}
	if err := lines.Err(); err != nil || lastType != "end" {
		t.Fatalf("the history ends with %q, %v", lastType, err)
	}
	return seen
}

// validate returns an error if the line of a read or write is malformed. lastSeq is the sequence
// number of the same client's previous operation.
func (l historyLine) validate(endpoints []string, lastSeq int) error {
	switch {
	case l.Seq <= lastSeq:
		return fmt.Errorf("it follows operation %d of the client", lastSeq)
	case l.Start <= 0 || l.End < l.Start || l.Key == "" || l.Level == "":
		return fmt.Errorf("a field is missing or impossible")
	case !strings.Contains(strings.Join(endpoints, ","), l.Endpoint) || l.Endpoint == "":
		return fmt.Errorf("the endpoint is not one of %v", endpoints)
	case l.Outcome == "ok" && (l.Status == 0 || !strings.HasPrefix(l.Receipt, "replicas=")):
		return fmt.Errorf("a successful operation lacks its status or receipt")
	case l.Outcome != "ok" && l.Outcome != "fail" && l.Outcome != "unknown":
		return fmt.Errorf("the outcome is %q", l.Outcome)
	case l.Type == "write" && (l.ID != fmt.Sprintf("%d.%d", l.Client, l.Seq) || l.Digest == ""):
		return fmt.Errorf("a write without its id or digest")
	}
	return nil
}

// Local quorums in different zones do not overlap, so the checker must not compare them.
func TestCheckLoadsOneZone(t *testing.T) {
	t.Parallel()
	d := lab.StartChaosDev(t, 2, "--zones", "2", "--latency", "200ms", "--partitions", "8")
	p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{"check", "--keep", "--for", "3s", "--clients", "8", "--keys", "2",
		"--timeout", "1m", "--endpoint", d.HTTPAddr(1) + "," + d.HTTPAddr(0)}})
	if err := p.Stdout.CheckContains("only the zone z2"); err != nil || code != 0 {
		t.Errorf("exit code %d: %v", code, err)
	}
	lab.ExpectError(t, e2e.Command{Args: []string{"check", "--n", "7", "--endpoint", d.HTTPAddr(0)}}, 2, "--n 7 would have no effect")
}

package benchcmd_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/internal/tools/check"
)

// siblingStore is an in-memory fake node with the siblings, contexts, vtags and metadata that check
// needs. A context is a number, and covers all writes up to that number.
type siblingStore struct {
	mu        sync.Mutex
	keys      map[string][]storedValue // by path
	counter   int
	props     map[string]string // request bodies by path
	loseEvery int               // if not 0, every nth write is acknowledged but not stored
	writes    int
	lostAdds  int      // writes to sets that were not stored
	dropped   []string // the names of the dropped buckets
}

type storedValue struct {
	n      int
	id     string
	header http.Header
	body   []byte
}

// startSiblingStore serves a new siblingStore at two addresses, and makes them the endpoints.
func startSiblingStore(t *testing.T) *siblingStore {
	t.Helper()
	n := &siblingStore{keys: map[string][]storedValue{}, props: map[string]string{}}
	var urls []string
	for range 2 {
		srv := clitest.StartServer(t, rawhttp.AsNode(n.ServeHTTP))
		urls = append(urls, srv.URL)
	}
	t.Setenv(config.EndpointVariable, strings.Join(urls, ","))
	t.Setenv("TMPDIR", t.TempDir())
	return n
}

func (n *siblingStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n.mu.Lock()
	defer n.mu.Unlock()
	w.Header().Set("X-Cartwheel-Receipt", clitest.FakeReceipt)
	switch path := r.URL.Path; {
	case path == "/ping", path == "/readyz":
		_, _ = io.WriteString(w, "OK")
	case r.URL.Query().Has("confirm"):
		n.dropped = append(n.dropped, r.URL.Query().Get("confirm"))
		_, _ = io.WriteString(w, `{"done":true}`)
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case strings.HasSuffix(path, "/props") && r.Method == http.MethodPut:
		n.props[path] = string(body)
		w.WriteHeader(http.StatusNoContent)
	case strings.HasSuffix(path, "/props"):
		_, _ = io.WriteString(w, n.props[path])
	case r.Method == http.MethodPut:
		n.put(path, r, body)
		w.WriteHeader(http.StatusNoContent)
	default:
		n.get(w, n.keys[path])
	}
}

func (n *siblingStore) put(path string, r *http.Request, body []byte) {
	if n.writes++; n.loseEvery > 0 && n.writes%n.loseEvery == 0 {
		if strings.Contains(path, "-sets/") {
			n.lostAdds++
		}
		return
	}
	covered, _ := strconv.Atoi(r.Header.Get("X-Riak-Vclock"))
	if strings.Contains(path, "-lww/") {
		covered = n.counter
	}
	var kept []storedValue
	for _, v := range n.keys[path] {
		if v.id == r.Header.Get("X-Cartwheel-Request-Id") {
			return
		}
		if v.n > covered {
			kept = append(kept, v)
		}
	}
	n.counter++
	h := http.Header{"Content-Type": r.Header["Content-Type"], "Etag": {fmt.Sprintf(`"t%d"`, n.counter)}, "X-Riak-Meta-Check-Id": r.Header["X-Riak-Meta-Check-Id"]}
	n.keys[path] = append(kept, storedValue{n.counter, r.Header.Get("X-Cartwheel-Request-Id"), h, body})
}

func (n *siblingStore) get(w http.ResponseWriter, values []storedValue) {
	if len(values) == 0 {
		http.Error(w, "not found", http.StatusNotFound)
		return
	}
	w.Header().Set("X-Riak-Vclock", strconv.Itoa(n.counter))
	if len(values) == 1 {
		for name, v := range values[0].header {
			w.Header()[name] = v
		}
		_, _ = w.Write(values[0].body)
		return
	}
	w.Header().Set("Content-Type", "multipart/mixed; boundary=XyZ")
	w.WriteHeader(http.StatusMultipleChoices)
	for _, v := range values {
		_, _ = io.WriteString(w, "\r\n--XyZ\r\n")
		_ = v.header.Write(w)
		fmt.Fprintf(w, "\r\n%s", v.body)
	}
	_, _ = io.WriteString(w, "\r\n--XyZ--\r\n")
}

func TestCheckPassesOnACorrectStore(t *testing.T) {
	startSiblingStore(t)
	file := filepath.Join(t.TempDir(), "history.ndjson")
	got := clitest.Run(t, "", "check", "--for", "600ms", "--timeout", "1m", "--clients", "8", "--rate", "200", "--seed", "7", "--history", file)
	if got.Code != exit.OK || !strings.HasPrefix(got.Stderr, "seed 7\n") {
		t.Fatalf("got %+v", got)
	}
	for _, want := range []string{
		"WORKLOAD ", "sets ", "register ", "counter ", "session ", "lww ", "lww: last-write-wins lost ", " acknowledged adds (",
		"clean: no violations in ", " by 8 clients, 0 faults, seed 7; history in " + file + "\n",
	} {
		if !strings.Contains(got.Stdout, want) {
			t.Errorf("the output lacks %q:\n%s", want, got.Stdout)
		}
	}
	again := clitest.Run(t, "", "check", "--judge", file)
	again.Expect(t, "judged again", exit.OK, got.Stdout)
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}

func TestCheckFindsLoss(t *testing.T) {
	n := startSiblingStore(t)
	n.loseEvery = 5
	got := clitest.Run(t, "", "check", "--for", "1s", "--timeout", "1m", "--clients", "8", "--rate", "200", "--settle", "10ms",
		"--workload", "sets,register", "--json")
	var result struct {
		Clean      bool `json:"clean"`
		Violations []check.Violation
		Kinds      map[string]int `json:"violation_kinds"`
		Workloads  []check.WorkloadReport
		History    string
	}
	if err := json.Unmarshal([]byte(got.Stdout), &result); err != nil {
		t.Fatalf("%v: %+v", err, got)
	}
	if got.Code != exit.Failed || got.Stderr != "" || result.Clean || result.Kinds["lost"] == 0 || len(result.Violations) == 0 || len(result.Workloads) != 2 {
		t.Errorf("got %+v", got)
	}
	if len(n.dropped) > 0 {
		t.Errorf("the evidence in %v was dropped", n.dropped)
	}
	again := clitest.Run(t, "", "check", "--judge", result.History)
	if again.Code != exit.Failed || !strings.Contains(again.Stdout, "\nlost: ") || !strings.Contains(again.Stdout, "acknowledged with status 204 by http://127.0.0.1:") ||
		!strings.Contains(again.Stdout, "not clean: ") || !strings.Contains(again.Stdout, "; history in "+result.History) {
		t.Errorf("judged again: %+v", again)
	}
}

// A store that accepts no writes cannot lose any, but it must not pass the check.
func TestCheckNeedsAcknowledgements(t *testing.T) {
	n := startSiblingStore(t)
	srv := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/keys/") {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		n.ServeHTTP(w, r)
	}))
	got := clitest.Run(t, "", "check", "--for", "100ms", "--settle", "10ms", "--clients", "2", "--workload", "sets", "--endpoint", srv.URL)
	if got.Code != exit.Failed || !strings.Contains(got.Stdout, "no write was acknowledged") {
		t.Errorf("got %+v", got)
	}
}

// startQuorumStore returns the URL of a siblingStore that merges changes of properties, as a node does.
func startQuorumStore(t *testing.T) string {
	t.Helper()
	n := startSiblingStore(t)

	return clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		setsProperties := r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/props")
		if !setsProperties {
			n.ServeHTTP(w, r)
			return
		}

		n.mu.Lock()
		defer n.mu.Unlock()

		var merged struct {
			Props map[string]any `json:"props"`
		}
		_ = json.Unmarshal([]byte(n.props[r.URL.Path]), &merged) // A new bucket has no properties.
		_ = json.NewDecoder(r.Body).Decode(&merged)
		text, _ := json.Marshal(merged)
		n.props[r.URL.Path] = string(text)
		w.WriteHeader(http.StatusNoContent)
	})).URL
}

func TestCheckRejectsQuorumsThatExceedTheCluster(t *testing.T) {
	url := startQuorumStore(t)
	for flag, says := range map[string]string{
		"--n=5": "N=5 needs at least 5 nodes",
		"--r=4": "a number between 1 and 3",
		"--w=4": "a number between 1 and 3",
	} {
		got := clitest.Run(t, "", "check", "--endpoint", url, flag)
		if got.Code != exit.Usage || !strings.Contains(got.Stderr, says) {
			t.Errorf("%s: %+v", flag, got)
		}
	}
}

func TestCheckRejectsInvalidInput(t *testing.T) {
	startSiblingStore(t)
	missing := filepath.Join(t.TempDir(), "no", "file")
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"--clients", "0"}, exit.Usage, "--clients 0 is not"},
		{[]string{"--clients", "2000"}, exit.Usage, "--clients 2000 is not"},
		{[]string{"--rate", "-1"}, exit.Usage, "--rate -1"},
		{[]string{"--rate", "0"}, exit.Usage, "--rate 0"},
		{[]string{"--for", "0"}, exit.Usage, "--for 0s is not"},
		{[]string{"--bucket-prefix", ""}, exit.Usage, "--bucket-prefix is empty"},
		{[]string{"--for", "-1s"}, exit.Usage, "--for -1s is not"},
		{[]string{"--workload", "sets,nope"}, exit.Usage, `unknown workload "nope"`},
		{[]string{"--workload", "sets,sets"}, exit.Usage, "listed twice"},
		{[]string{"--workload", "all,datatypes", "--for", "24h"}, exit.Usage, "at most 12h0m0s for the workload typed-set"},
		{[]string{"--n", "0"}, exit.Usage, "--n must be at least 1"},
		{[]string{"--n", "65"}, exit.Usage, "--n 65 is not between 1 and 64"},
		{[]string{"--r", ""}, exit.Usage, "--r is empty"},
		{[]string{"--r", "1,2"}, exit.Usage, `--r "1,2" is not one, quorum, all or a number`},
		{[]string{"--n", "3", "--w", "4"}, exit.Usage, "a number between 1 and 3"},
		{[]string{"--w", "1", "--wipe"}, exit.Usage, "--wipe needs a W of at least 2"},
		{[]string{"--judge", "x", "--r", "1"}, exit.Usage, "--r cannot be combined with --judge"},
		{[]string{"extra"}, exit.Usage, "unexpected argument"},
		{[]string{"--judge", "x", "--seed", "1"}, exit.Usage, "--seed cannot be combined with --judge"},
		{[]string{"--judge", missing}, exit.Failed, "no such file"},
		{[]string{"--history", missing, "--for", "10ms"}, exit.Failed, "create the history"},
		{[]string{"--endpoint", clitest.RefusingAddress(t)}, exit.Failed, "no node responded"},
		{[]string{"--chaos", "http://" + clitest.RefusingAddress(t), "--for", "10ms"}, exit.Failed, "query the chaos controller"},
	} {
		got := clitest.Run(t, "", append([]string{"check"}, c.args...)...)
		if got.Code != c.code || !strings.Contains(got.Stderr, c.says) || got.Stdout != "" || strings.Contains(got.Stderr, "check: ") {
			t.Errorf("%v: %+v", c.args, got)
		}
	}
}

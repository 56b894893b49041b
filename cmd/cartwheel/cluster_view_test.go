package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/rawhttp"
)

// startAnswering serves one JSON text for a path.
func startAnswering(t *testing.T, path, body string) {
	t.Helper()
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		// The timeout and, after it, the type are not looked at.
		got, _, _ := strings.Cut(r.RequestURI, "&timeout=")
		if got, _, _ = strings.Cut(got, "?timeout="); got != path {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"error":"there is no `+got+`"}`)
			return
		}
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
}

// What is left to repair stands below the table.
func TestStatusOfRepair(t *testing.T) {
	startAnswering(t, "/cluster", `{"ring_version":1,"settled":true,"node":"n1","ready":true,"members":[
		{"name":"n2","uuid":"2","status":"member","alive":true,"storage":"ok","calls":"open","partitions":16,"share":1}],
		"repair":{"hints_pending":7,"hints":[{"owner":"n2","uuid":"2","count":7,"bytes":900,"error":"no answer"}],
		"dirty":[{"owner":"n3","uuid":"3","partitions":[1,9]}],"unsure":[4],"rebuilding":2,"exchanges":0,
		"verified":[{"peer":"n2","uuid":"2","partitions":16,"never":0,"oldest_seconds":12.4},{"peer":"n3","uuid":"3","partitions":16,"never":3,"oldest_seconds":1}]}}`)
	want := `ring version 1, stable; 0 of 1 member up

NAME  UUID  MEMBERSHIP  STATE         STORAGE  ZONE  PARTITIONS  SHARE   HTTP
n2    2     member      unresponsive  -        -     16          100.0%  -

n1 holds 7 hints for n2; the last handoff failed: no answer
n3 needs repair in 2 partitions, which anti-entropy will check first
n1 is recovering 1 partition, for which it does not serve reads yet
n1 is building the Merkle trees of 2 partitions for anti-entropy
anti-entropy between n1 and n2: all 16 partitions verified within the last 12 s
anti-entropy between n1 and n3: 13 of 16 partitions verified since a node went down or came back
`
	cartwheel(t, "", "status").expect(t, "repair", 0, want)
}

func TestStatus(t *testing.T) {
	startAnswering(t, "/cluster", `{"ring_version":17,"settled":true,"cluster":"c","node":"n1","fenced":"the disk is full","members":[
		{"name":"node-\u001b[31m2","uuid":"77","status":"leaving","alive":false,"storage":"ok","zone":"","partitions":0,"share":0},
		{"name":"n1","uuid":"0123456789ab-cdef","status":"member","alive":true,"storage":"down","http":"127.0.0.1:8098","zone":"a","partitions":256,"share":0.3333}]}`)
	want := `ring version 17, stable; 1 of 2 members up

NAME            UUID      MEMBERSHIP  STATE  STORAGE    ZONE  PARTITIONS  SHARE  HTTP
n1              01234567  member      up     read-only  a     256         33.3%  127.0.0.1:8098
node-\x1b[31m2  77        leaving     down   -          -     0           0.0%   -

n1 is read-only: the disk is full
`
	cartwheel(t, "", "status").expect(t, "status", 0, want)
	got := cartwheel(t, "", "status", "--json")
	if got.code != 0 || !strings.Contains(got.stdout, "  \"cluster\": \"c\",\n") {
		t.Errorf("--json: %+v", got)
	}
	startAnswering(t, "/cluster", `{"ring_version":18,"settled":false,"members":[{"name":"n1","status":"member","alive":true}]}`)
	got = cartwheel(t, "", "status")
	if !strings.Contains(got.stdout, "ring version 18, membership change in progress") || strings.Contains(got.stdout, "read-only") {
		t.Errorf("not settled: %+v", got)
	}
	startAnswering(t, "/cluster", `{"node":"n1","ready":false,"not_ready":"it waits for 2 more nodes","members":[]}`)
	cartwheel(t, "", "status").expect(t, "no ring", 1, "", "cartwheel: n1 is not ready: it waits for 2 more nodes\n")
	startAnswering(t, "/cluster", `{"node":"n1","ready":false,"members":[]}`)
	cartwheel(t, "", "status").expect(t, "no ring, no reason", 1, "", "cartwheel: n1 is not ready: it has not received the ring yet\n")
	startAnswering(t, "/elsewhere", ``)
	cartwheel(t, "", "status").expect(t, "no such page", 1, "", "there is no /cluster")
	startAnswering(t, "/cluster", `no JSON`)
	cartwheel(t, "", "status").expect(t, "no JSON", 1, "", "decode the response")
}

const explainBody = `{"type":"default","bucket":"b/1","key":"k&2","partition":173,"n_val":3,"n":3,"ring_version":17,
	"preference":["n1","n2","n3","n4"],"owners":[
	{"name":"n1","uuid":"0123456789","alive":true,"digest":"aa","clock":[{"run":"0123456789abcdef","epoch":1,"counter":2}],
	 "siblings":[{"vtag":"T1","content_type":"text/plain","bytes":12,"time":"2023-11-22T09:30:00Z","dot":{"run":"0123456789abcdef","epoch":1,"counter":2}}]},
	{"name":"n2","uuid":"u2","alive":true,"digest":"bb","clock":[{"run":"0123456789abcdef","epoch":1,"counter":1}],
	 "siblings":[{"vtag":"T0","deleted":true,"bytes":0,"time":"2023-11-22T09:29:00Z","dot":{"run":"0123456789abcdef","epoch":1,"counter":1}}]},
	{"name":"n3","uuid":"u3","alive":false,"error":"cannot be reached"}]}`

func TestExplain(t *testing.T) {
	startAnswering(t, "/cluster/explain?bucket=b%2F1&key=k%262", explainBody)
	want := `key k&2 in bucket b/1 of type default
partition 173, n_val 3, effective n 3, ring version 17
preference list: n1 n2 n3 n4

OWNER  UUID      STATE  REPLICA  VECTOR CLOCK
n1     01234567  up     same     01234567.1:2
n2     u2        up     behind   01234567.1:1
n3     u3        down   unknown  -

values on n1:
  T1  text/plain  12 bytes  2023-11-22T09:30:00Z  dot 01234567.1:2

values on n2:
  T0  deleted  0 bytes  2023-11-22T09:29:00Z  dot 01234567.1:1

n3 did not respond: cannot be reached

replicas out of sync: n2; read the key with --r all to trigger read repair; no response from n3
`
	cartwheel(t, "", "explain", "b/1", "k&2").expect(t, "explain", 0, want)
	if got := cartwheel(t, "", "explain", "b/1", "k&2", "--json"); got.code != 0 || !strings.Contains(got.stdout, `"partition": 173,`) {
		t.Errorf("--json: %+v", got)
	}
	cartwheel(t, "", "explain", "b", "k").expect(t, "refused", 1, "", "there is no /cluster/explain?bucket=b&key=k")
	startAnswering(t, "/cluster/explain?bucket=b&key=k", `{"type":"default"}`)
	cartwheel(t, "", "explain", "b", "k").expect(t, "no owners", 1, "", "no owner")
	if got := cartwheel(t, "", "explain", "--help"); !strings.Contains(got.stdout, "229cb5f0.3:1 has the form run.epoch:counter") {
		t.Errorf("help: %s", got.stdout)
	}
}

// The sentence below the table of copies.
func TestConclusion(t *testing.T) {
	here := func(digest string, counter uint64) replicaState {
		return replicaState{Name: digest, Digest: digest, Clock: []clockEntry{{actor{"a", 1}, counter}}}
	}
	gone, silent := replicaState{Missing: true}, replicaState{Name: "z", Error: "away"}
	for _, tc := range []struct {
		replicas []replicaState
		want     string
	}{
		{[]replicaState{here("x", 1), here("x", 1)}, "all replicas that responded are in sync"},
		{[]replicaState{here("x", 2), here("y", 1)}, "replicas out of sync: y; read the key with --r all to trigger read repair"},
		{[]replicaState{here("x", 1), silent}, "all replicas that responded are in sync; no response from z"},
		{[]replicaState{gone, gone}, "none of the replicas that responded has this key"},
		{[]replicaState{silent}, "none of the replicas that responded has this key; no response from z"},
		{nil, "none of the replicas that responded has this key"},
	} {
		if got := conclusion(makePalette(false), tc.replicas, compare(tc.replicas)); got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.replicas, got, tc.want)
		}
	}
}

// Colours stand around the text and do not move the columns.
func TestColours(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: []client.Member{{Name: "n1", Status: "member"}, {Name: "a-long-name", Status: "member", Alive: true}}}}
	plain, coloured := s.render(makePalette(false)), s.render(makePalette(true))
	if !strings.Contains(coloured, "\x1b[31;1mdown\x1b[") || strings.Contains(plain, "\x1b") {
		t.Errorf("coloured %q\nplain %q", coloured, plain)
	}
	var stripped strings.Builder
	for part := range strings.SplitSeq(coloured, "\x1b[") {
		if i := strings.IndexByte(part, 'm'); stripped.Len() > 0 && i >= 0 && i < 8 {
			part = part[i+1:]
		}
		stripped.WriteString(part)
	}
	if stripped.String() != plain {
		t.Errorf("without colours %q\nwant %q", stripped.String(), plain)
	}
}

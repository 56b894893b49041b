package statuscmd_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

func TestTop(t *testing.T) {
	answers := map[string]string{
		"/cluster": clitest.DegradedStatus,
		"/cluster/nodes": `{"now":1,"nodes":[{"name":"n1","answers":true,"memory":52428800,"disk_free":null,"fenced":""},
			{"name":"n2","answers":false,"memory":null,"disk_free":null,"fenced":""},{"name":"n3","answers":true,"memory":1048576,"disk_free":1048576,"fenced":"full"}]}`,
		"/cluster/history": `{"columns":["t","reads","writes","failed","p50","p99","misses","hints","repaired"],"series":{
			"n1":[[1,1,1,1,1,1,1,1,1],[3,1234.4,2.25,0,null,12.34,0,7,0]],"n2":[],"all":[[4,1234,2,0,0.04,12,0,7,0]]}}`,
	}
	srv := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answers[r.URL.Path])
	}))
	t.Setenv(config.EndpointVariable, srv.URL)
	clitest.Run(t, "", "top", "--once").Expect(t, "top", exit.OK, `degraded: n2 is \x1b[31maway; start it
repairing: n2 lacks 7 writes; wait

NODE  STATE      READS/S  WRITES/S  FAILED/S  P50 MS  P99 MS  NO QUORUM/S  HINTS  MEMORY   DISK FREE
n1    up         1234     2.2       0         -       12      0            7      50 MiB   -
n2    down       -        -         -         -       -       -            -      -        -
n3    read-only  -        -         -         -       -       -            -      1.0 MiB  1.0 MiB
all              1234     2.2       0         0.04    12      0            7
`)
	t.Setenv(config.EndpointVariable, clitest.RefusingAddress(t))
	clitest.Run(t, "", "top", "--once").Expect(t, "no node", exit.Failed, "", "no node responded")
}

// The history still has rows of a node that was just killed, and the latest rows of the nodes are newer than that of "all".
func TestTopRowsAgree(t *testing.T) {
	answers := map[string]string{
		"/cluster": clitest.DegradedStatus,
		"/cluster/nodes": `{"nodes":[{"name":"n1","answers":true},{"name":"n2","answers":false,"memory":1048576,"disk_free":1048576},
			{"name":"n3","answers":true}]}`,
		"/cluster/history": `{"columns":["t","reads","writes","failed","p50","p99","misses","hints"],"series":{
			"n1":[[3,10,1,0,1,2,0,3],[4.5,999,999,9,9,9,9,9]],"n2":[[2.5,500,50,5,1,2,5,5]],"n3":[[3.9,20,2,1,1,2,1,4]],
			"all":[[4,530,53,6,1,2,6,12]]}}`,
	}
	srv := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answers[r.URL.Path])
	}))
	got := clitest.Run(t, "", "top", "--once", "--endpoint", srv.URL)
	const want = "n1 up 10 1 0 1 2 0 3 - - n2 down - - - - - - - - - n3 up 20 2 1 1 2 1 4 - - all 30 3 1 1 2 1 7"
	if !strings.HasSuffix(strings.Join(strings.Fields(got.Stdout), " "), want) {
		t.Errorf("want the rows %q, got:\n%s%s", want, got.Stdout, got.Stderr)
	}
}

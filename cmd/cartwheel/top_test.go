package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestTop(t *testing.T) {
	answers := map[string]string{
		"/cluster": troubleStatus,
		"/cluster/nodes": `{"now":1,"nodes":[{"name":"n1","answers":true,"memory":52428800,"disk_free":null,"fenced":""},
			{"name":"n2","answers":false,"memory":null,"disk_free":null,"fenced":""},{"name":"n3","answers":true,"memory":1048576,"disk_free":1048576,"fenced":"full"}]}`,
		"/cluster/history": `{"columns":["t","reads","writes","failed","p50","p99","misses","hints","repaired"],"series":{
			"n1":[[1,1,1,1,1,1,1,1,1],[3,1234.4,2.25,0,null,12.34,0,7,0]],"n2":[],"all":[[4,1234,2,0,0.04,12,0,7,0]]}}`,
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answers[r.URL.Path])
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
	cartwheel(t, "", "top", "--once").expect(t, "top", exitDone, `degraded: n2 is \x1b[31maway; start it
repairing: n2 lacks 7 writes; wait

NODE  STATE      READS/S  WRITES/S  FAILED/S  P50 MS  P99 MS  NO QUORUM/S  HINTS  MEMORY  DISK FREE
n1    up         1234     2.2       0         -       12      0            7      50 MiB  -
n2    down       -        -         -         -       -       -            -      -       -
n3    read-only  -        -         -         -       -       -            -      1 MiB   1 MiB
all              1234     2         0         0.04    12      0            7              `+"\n")
	t.Setenv(endpointVariable, nobody(t))
	cartwheel(t, "", "top", "--once").expect(t, "no node", exitFailed, "", "no node responded")
}

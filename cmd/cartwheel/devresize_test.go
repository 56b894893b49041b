package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"

	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/internal/tools/chaos/control"
	"cartwheel/internal/tools/devcluster"
)

// The cluster decides who leaves, and "dev" is told once that is decided.
func TestDevResize(t *testing.T) {
	var asked []string
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Server", control.Server)
		if r.Method == http.MethodPost {
			asked = append(asked, r.URL.Path+string(body))
		}
		_, _ = fmt.Fprintf(w, `{"nodes":[{"name":"n1","state":"running","http":%q},{"name":"n2","state":"dead","http":"x:1"},{"name":"n3","state":"running","http":%q,"pid":7}]}`, r.Host, r.Host)
	}))
	t.Cleanup(srv.Close)
	_, text, err := net.SplitHostPort(srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	at := "--port=" + strconv.Itoa(port-devcluster.ControlOffset)
	cartwheel(t, "", "dev", "add", at, "--weight", "2").expect(t, "add", exitDone, "n3  http://"+srv.Listener.Addr().String()+"  pid=7 joins the cluster\n")
	cartwheel(t, "", "dev", "remove", at, "n3").expect(t, "remove", exitDone, "n3 is leaving the cluster\n")
	cartwheel(t, "", "dev", "remove", at, "n2").expect(t, "remove a dead one", exitDone, "n2 is leaving the cluster\n")
	want := []string{`/chaos/add{"weight":2}`, `/cluster/change{"leave":["n3"]}`, `/chaos/remove{"node":"n3"}`, `/cluster/change{"remove":["n2"]}`, `/chaos/remove{"node":"n2"}`}
	if !slices.Equal(asked, want) {
		t.Errorf("asked %q, want %q", asked, want)
	}
	cartwheel(t, "", "dev", "add", at, "--weight", "0").expect(t, "no weight", exitUsage, "", "use 1 to 100")
	t.Setenv(chaosVariable, srv.URL)
	cartwheel(t, "", "dev", "remove", "n3").expect(t, "the control in the environment", exitDone, "n3 is leaving the cluster\n")
	srv.Close()
	cartwheel(t, "", "dev", "add", at).expect(t, "no dev", exitFailed, "", `"cartwheel dev" is not responding at`)
}

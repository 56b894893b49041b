package devcmd_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/internal/tools/chaos/control"
	"cartwheel/internal/tools/devcluster"
)

// The controller is notified only after the cluster has accepted the membership change.
func TestDevResize(t *testing.T) {
	var requests []string
	srv := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Server", control.ServerHeader)
		if r.Method == http.MethodPost {
			requests = append(requests, r.URL.Path+string(body))
		}
		_, _ = fmt.Fprintf(w, `{"nodes":[{"name":"n1","state":"running","http":%q},{"name":"n2","state":"dead","http":"x:1"},{"name":"n3","state":"running","http":%q,"pid":7}]}`, r.Host, r.Host)
	}))
	_, text, err := net.SplitHostPort(srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	at := "--port=" + strconv.Itoa(port-devcluster.ControlOffset)
	clitest.Run(t, "", "dev", "add", at, "--weight", "2").Expect(t, "add", exit.OK, "n3  http://"+srv.Listener.Addr().String()+"  pid=7 joins the cluster\n")
	clitest.Run(t, "", "dev", "remove", at, "n3").Expect(t, "remove", exit.OK, "n3 is leaving the cluster\n")
	clitest.Run(t, "", "dev", "remove", at, "n2").Expect(t, "remove a dead one", exit.OK, "n2 is leaving the cluster\n")
	want := []string{`/chaos/add{"weight":2}`, `/cluster/change{"leave":["n3"]}`, `/chaos/remove{"node":"n3"}`, `/cluster/change{"remove":["n2"]}`, `/chaos/remove{"node":"n2"}`}
	if !slices.Equal(requests, want) {
		t.Errorf("sent %q, want %q", requests, want)
	}
	clitest.Run(t, "", "dev", "add", at, "--weight", "0").Expect(t, "no weight", exit.Usage, "", "use 1 to 100")
	t.Setenv(config.ChaosVariable, srv.URL)
	clitest.Run(t, "", "dev", "remove", "n3").Expect(t, "the controller in the environment", exit.OK, "n3 is leaving the cluster\n")
	srv.Close()
	clitest.Run(t, "", "dev", "add", at).Expect(t, "no dev", exit.Failed, "", `"cartwheel dev" is not responding at`)
}

package nodecmd_test

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/testkit/clitest"
)

// A drain would use half of the 10 seconds after which Docker kills a stopping container.
func TestProbeCausesNoDrain(t *testing.T) {
	t.Setenv(config.ProbeVariable, "")
	drainer := httpserver.NewDrainer(0, func() error { return nil }, slog.New(slog.DiscardHandler))
	server := clitest.StartServer(t, drainer.Wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))

	for range 3 {
		clitest.Run(t, "", "probe", server.URL).Expect(t, "probe", 0, server.URL+" is ready\n")
	}
	if !drainer.Retire(time.Now()) {
		t.Error("the node mistakes the probe for a load balancer")
	}
}

func TestLiveProbeFailsOnlyForAnUnresponsiveNode(t *testing.T) {
	joining := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	probe := func(state string, args ...string) clitest.Result {
		t.Setenv(config.ProbeVariable, state)
		return clitest.Run(t, "", append([]string{"probe"}, args...)...)
	}

	probe("live", joining.URL).Expect(t, "a joining node", 0, joining.URL+" is live\n")
	probe("live").Expect(t, "no node", 0, "", "nothing was checked")
	probe("live", "http://"+clitest.RefusingAddress(t)).Expect(t, "a closed port", 1, "", "is not live")

	probe("ready", joining.URL).Expect(t, "a joining node", 1, "", "/readyz returned 503")
	probe("ready").Expect(t, "no node", 1, "", "found no")
	probe("redy").Expect(t, "a misspelled value", 2, "", "use ready or live")
}

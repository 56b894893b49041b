package devcmd_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/tools/chaos/control"
)

// startFakeController starts a chaos controller that gives the same response to every request, and
// points the environment to it. last records the most recent request.
func startFakeController(t *testing.T, status int, response string) (last *string) {
	t.Helper()
	last = new(string)
	srv := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)                                        // a short body fails the test's comparison
		if r.Method != http.MethodGet || !strings.HasPrefix(*last, "POST") { // "chaos start" polls the state afterwards
			*last = strings.TrimSpace(r.Method + " " + r.URL.Path + " " + string(body))
		}
		w.Header().Set("Server", control.ServerHeader)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, response)
	}))
	t.Setenv(config.ChaosVariable, srv.URL)
	return last
}

func TestChaosCommands(t *testing.T) {
	node := clitest.StartServer(t, http.NotFoundHandler())
	last := startFakeController(t, http.StatusOK, fmt.Sprintf(`{"nodes":[{"name":"n1","state":"running","http":%q}]}`, node.Listener.Addr()))
	for command, want := range map[string]string{
		"kill n1": `kill {"node":"n1"}`, "stop n1": `stop {"node":"n1"}`, "wipe n1": `wipe {"node":"n1"}`, "start n1": `start {"node":"n1"}`,
		"restart n1": `restart {"node":"n1"}`, "pause n1": `pause {"node":"n1"}`, "resume n1": `resume {"node":"n1"}`,
		"cut n1 n2": `cut {"from":"n1","to":"n2"}`, "cut n1 n2 --one-way": `cut {"from":"n1","to":"n2","oneway":true}`, "heal": "heal {}",
	} {
		clitest.Run(t, "", append([]string{"chaos"}, strings.Fields(command)...)...).Expect(t, command, exit.OK, "")
		if *last != "POST /chaos/"+want {
			t.Errorf("%s: %s, want %s", command, *last, want)
		}
	}
}

// The command prints the controller's message unchanged, and derives the exit code from the HTTP
// status.
func TestChaosRejectionSetsExitCode(t *testing.T) {
	for status, code := range map[int]int{400: exit.Failed, 404: exit.NotFound, 409: exit.Failed, 500: exit.Failed} {
		startFakeController(t, status, `{"error":"n1 is as it is"}`)
		r := clitest.Run(t, "", "chaos", "kill", "n1")
		if r.Expect(t, fmt.Sprint(status), code, "", "cartwheel: "); r.Stderr != "cartwheel: n1 is as it is\n" {
			t.Errorf("status %d: %s", status, r.Stderr)
		}
	}
}

func TestChaosStatus(t *testing.T) {
	const answer = `{"nodes":[{"name":"n1","state":"running","pid":4711,"http":"h:1","peer":"h:2"},{"name":"n2","state":"dead","http":"h:11","peer":"h:12"}],"cuts":[{"from":"n1","to":"n2"}],"news":1}`
	last := startFakeController(t, http.StatusOK, answer)
	clitest.Run(t, "", "chaos", "status").Expect(t, "status", exit.OK, `NAME  STATE    PID   HTTP  PEER
n1    running  4711  h:1   h:2
n2    dead     -     h:11  h:12

cut: traffic from n1 to n2 is blocked
`)
	if *last != "GET /chaos" {
		t.Errorf("the request was %s", *last)
	}
	r := clitest.Run(t, "", "chaos", "status", "--json")
	var got, want any
	if json.Unmarshal([]byte(r.Stdout), &got) != nil || json.Unmarshal([]byte(answer), &want) != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("--json omits part of the response:\n%s", r.Stdout)
	}
}

func TestChaosUsage(t *testing.T) {
	plain := strings.Replace(clitest.RefusingAddress(t), "127.0.0.1", "localhost", 1)
	for _, tc := range []struct {
		args  []string
		code  int
		words string
	}{
		{[]string{"kill"}, exit.Usage, "missing arguments"},
		{[]string{"kill", "n1", "n2"}, exit.Usage, "unexpected argument"},
		{[]string{"cut", "n1"}, exit.Usage, "missing arguments"},
		{[]string{"smash", "n1"}, exit.Usage, `unknown command "smash"`},
		{[]string{"heal", "--chaos-url", plain}, exit.Usage, `--chaos-url "` + plain + `": use http://HOST:PORT`},
		{[]string{"heal", "--chaos-url", "http://" + clitest.RefusingAddress(t)}, exit.Failed, "start a cluster with \"cartwheel dev --chaos\", or pass the controller URL that dev printed with --chaos-url or CARTWHEEL_CHAOS"},
	} {
		clitest.Run(t, "", append([]string{"chaos"}, tc.args...)...).Expect(t, fmt.Sprint(tc.args), tc.code, "", "cartwheel: ", tc.words)
	}
	if r := clitest.Run(t, "", "chaos"); r.Code != exit.Usage || !strings.Contains(r.Stdout, "(default \"http://127.0.0.1:8107\")") {
		t.Errorf("exit code %d:\n%s", r.Code, r.Stdout)
	}
	// Another HTTP server, such as a node, is not mistaken for the controller.
	srv := clitest.StartServer(t, http.NotFoundHandler())
	clitest.Run(t, "", "chaos", "kill", "n1", "--chaos-url", srv.URL).Expect(t, "a node", exit.Failed, "", "responded with status 404, but is not the chaos controller")
}

func TestChaosStartWaitsForTheNode(t *testing.T) {
	node := clitest.StartServer(t, http.NotFoundHandler())
	closed := clitest.RefusingAddress(t)
	const refusedPolls = 3
	var polls atomic.Int32
	srv := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		address := closed
		if r.Method == http.MethodGet && polls.Add(1) > refusedPolls {
			address = node.Listener.Addr().String()
		}
		w.Header().Set("Server", control.ServerHeader)
		fmt.Fprintf(w, `{"nodes":[{"name":"n1","state":"running","http":%q},{"name":"n2","state":"dead"}]}`, address)
	}))
	t.Setenv(config.ChaosVariable, srv.URL)
	for _, command := range []string{"start", "restart"} {
		polls.Store(0)
		clitest.Run(t, "", "chaos", command, "n1").Expect(t, command, exit.OK, "")
		if polls.Load() <= refusedPolls {
			t.Errorf("%s returned before the node accepted connections", command)
		}
	}
	clitest.Run(t, "", "chaos", "start", "n2").Expect(t, "a node that exits", exit.Failed, "", "n2 exited right after it was started")
}

func TestChaosSuggestsTheRightCommand(t *testing.T) {
	for args, want := range map[string]string{
		"partition n1 n2":    `did you mean "cut"?`,
		"unpause n1":         `"resume"`,
		"latency n1 20ms":    `"cartwheel chaos delay NODE NODE 20ms" for one link, or "cartwheel chaos slow NODE 20ms"`,
		"latency n1 n2 20ms": `"cartwheel chaos delay NODE NODE 20ms"`,
	} {
		clitest.Run(t, "", strings.Fields("chaos "+args)...).Expect(t, args, exit.Usage, "", want)
	}
}

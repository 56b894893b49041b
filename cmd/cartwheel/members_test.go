package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/rawhttp"
)

const somePlan = `{"members":[{"name":"n1","weight":1,"before":16,"after":8,"fair":8,"out":8},{"name":"n4","zone":"b","weight":1,"after":8,"fair":8,"in":8}],
	"copies":8,"least":8,"zones":[16],"risks":["n4 is \u001b[31mnew"]}`

// startChanging serves the resources of changes, and returns what was asked for, without plans.
func startChanging(t *testing.T, status int, answer, change string) *[]string {
	t.Helper()
	return startPlanning(t, somePlan, status, answer, change)
}

func startPlanning(t *testing.T, plan string, status int, answer, change string) *[]string {
	t.Helper()
	asked := &[]string{}
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, change)
		case strings.Contains(string(body), `"plan":true`):
			_, _ = io.WriteString(w, plan)
		default:
			*asked = append(*asked, strings.TrimPrefix(r.URL.Path, "/cluster/change")+string(body))
			w.WriteHeader(status)
			_, _ = io.WriteString(w, answer)
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
	return asked
}

func TestClusterChanges(t *testing.T) {
	const waiting = `{"waiting":[{"name":"n4","uuid":"four"}]}`
	for name, tc := range map[string]struct {
		args   string
		status int
		answer string
		code   int
		asked  string
		words  string // of what is printed or said
	}{
		"plan":              {"plan", 202, somePlan, exitDone, "", "transfer: 8 of 16 partition replicas (50.0%, minimum possible: 8)"},
		"a risk":            {"plan --leave n1", 202, somePlan, exitDone, "", `risk: n4 is \x1b[31mnew`},
		"plan as JSON":      {"plan --json", 202, somePlan, exitDone, "", `"copies": 8`},
		"commit":            {"commit --yes", 202, somePlan, exitDone, `{"join":["four"]}`, "the membership change has started"},
		"several at once":   {"commit --yes --leave n1,n2 --weight n3=2 --zone n3=b", 202, somePlan, exitDone, `{"leave":["n1","n2"],"weight":{"n3":2},"zone":{"n3":"b"}}`, "has started"},
		"leave":             {"leave n1 --yes", 202, somePlan, exitDone, `{"leave":["n1"]}`, "has started"},
		"remove":            {"remove n1 --yes", 202, somePlan, exitDone, `{"remove":["n1"]}`, "has started"},
		"remove several":    {"remove n1 n2 --yes --force", 202, somePlan, exitDone, `{"remove":["n1","n2"],"force":true}`, "has started"},
		"as JSON":           {"leave n1 --yes --json", 202, somePlan, exitDone, `{"leave":["n1"]}`, `"copies": 8`},
		"cancel":            {"cancel", 204, "", exitDone, "/cancel{}", "the membership change was cancelled"},
		"cancel as JSON":    {"cancel --json", 204, "", exitDone, "/cancel{}", `"cancelled": true`},
		"pause":             {"pause", 204, "", exitDone, "/pause{}", "rebalancing and repair are paused"},
		"resume as JSON":    {"resume --json", 204, "", exitDone, "/resume{}", `"paused": false`},
		"throttle":          {"throttle 500", 204, "", exitDone, `/throttle{"objects_per_second":500}`, "throttle: each member transfers at most 500 objects per second"},
		"no throttle":       {"throttle off", 204, "", exitDone, `/throttle{"objects_per_second":0}`, "the throttle is off"},
		"bad throttle":      {"throttle 0", 204, "", exitUsage, "", "is not a valid rate"},
		"nobody to ask":     {"leave n1", 202, somePlan, exitUsage, "", "add --yes"},
		"bad weight":        {"commit --yes --weight n1=x", 202, somePlan, exitUsage, "", "whole number from 1 to 100"},
		"another is open":   {"leave n1 --yes", 409, `{"error":"another change is open"}`, exitFailed, `{"leave":["n1"]}`, "the node rejected the request: another change is open"},
		"an older cluster":  {"leave n1 --yes", 501, `{"error":"this node cannot"}`, exitFailed, `{"leave":["n1"]}`, "this node cannot"},
		"leave several":     {"leave n1 n2 --yes", 202, somePlan, exitDone, `{"leave":["n1","n2"]}`, "has started"},
		"too heavy":         {"plan --weight n1=101", 202, somePlan, exitUsage, "", "whole number from 1 to 100"},
		"the first version": {"pause", 404, `{"error":"there is no such resource"}`, exitFailed, "/pause{}", "upgrade all members first"},
		"as Riak has it":    {"add n1", 202, "", exitUsage, "", "cartwheel serve --join"},
		"replace":           {"replace n1 --yes", 202, `{"node":"n1","replaces":"n1"}`, exitDone, "/replace", "n1 is replacing the old n1"},
		"replace at risk":   {"replace n1 --with n4 --yes", 202, `{"node":"n4","replaces":"n1","risk":"x"}`, exitDone, "/replace", "n4 is waiting to replace n1, because"},
		"replace unasked":   {"replace n1", 202, "", exitUsage, "", "add --yes"},
		"replace, older":    {"replace n1 --yes", 404, `{"error":"there is no such resource"}`, exitFailed, "/replace", "start the new node with --replace n1"},
		"no such command":   {"join", 202, "", exitUsage, "", "unknown command"},
		"without a command": {"", 202, "", exitUsage, "", "needs one of the commands"},
	} {
		t.Run(name, func(t *testing.T) {
			asked := startChanging(t, tc.status, tc.answer, waiting)
			got := cartwheel(t, "", append([]string{"cluster"}, strings.Fields(tc.args)...)...)
			if got.code != tc.code || !strings.Contains(got.stdout+got.stderr, tc.words) || strings.Join(*asked, " ") != tc.asked {
				t.Errorf("%+v, asked %q", got, *asked)
			}
		})
	}
	refused := strings.Replace(somePlan, `"risks"`, `"refused":["n4 is full"],"risks"`, 1)
	asked := startPlanning(t, refused, 202, refused, waiting)
	if got := cartwheel(t, "", "cluster", "plan"); got.code != exitDone || !strings.Contains(got.stdout, "risk: n4 is full (requires --force)\n") {
		t.Errorf("a plan that is refused: %+v", got)
	}
	if got := cartwheel(t, "", "cluster", "commit", "--yes"); got.code != exitFailed || !strings.Contains(got.stderr, "nothing was changed: n4 is full; add --force to accept the risk") {
		t.Errorf("refused: %+v", got)
	}
	if got := cartwheel(t, "", "cluster", "commit", "--yes", "--force"); got.code != exitDone || strings.Join(*asked, " ") != `{"join":["four"],"force":true}` {
		t.Errorf("forced: %+v, asked %q", got, *asked)
	}
	startChanging(t, 202, somePlan, `{"waiting":[]}`)
	cartwheel(t, "", "cluster", "plan").expect(t, "nobody waits", exitFailed, "", "no node is waiting to join")
	startChanging(t, 503, `{"error":"member n2 does not answer"}`, waiting)
	if got := cartwheel(t, "", "cluster", "leave", "n1", "--yes"); got.code != exitQuorum || !strings.Contains(got.stderr, "cartwheel: member n2 does not answer") {
		t.Errorf("no majority: %+v", got)
	}
}

func TestStatusNamesReplacedMember(t *testing.T) {
	const uuid = "0f0e0d0c-0000-4000-8000-000000000003"
	s := clusterStatus{&client.Cluster{
		Members: []client.Member{{Name: uuid, UUID: uuid, Status: "removed", ReplacedBy: "n3"}, {Name: "n3", Status: "joining"}},
		Repair:  client.Repair{Hints: []client.Hints{{Owner: uuid, Count: 1}}, Dirty: []client.Dirty{{Owner: uuid}}},
	}}
	got := s.render(newPalette(&strings.Builder{}))
	if strings.Contains(got, uuid) || !strings.Contains(got, "n3 (old)") || !strings.Contains(got, "being replaced") {
		t.Errorf("the status is:\n%s", got)
	}
}

func TestClusterStatus(t *testing.T) {
	for answer, want := range map[string]string{
		`{"stage":"none","waiting":[{"name":"n4","replaces":"n2"}]}`:    "no membership change is in progress\nn4 is waiting to replace n2; see \"cartwheel cluster plan\"\n",
		`{"waiting":[{"name":"n3","replaces":"n3","needs":"nothing"}]}`: "no membership change is in progress\nn3 is waiting to replace the old n3\n",
		`{"waiting":[{"name":"n3","needs":"replace"}]}`: "no membership change is in progress\n" +
			"a new node named n3 is waiting; if the data directory of member n3 is lost, run \"cartwheel cluster replace n3\"\n",
		`{"open":true,"stage":"later","joining":["n3"],"leaving":["u"],"replacing":[{"node":"n3","replaces":"n3","replaces_uuid":"u"}]}`: "later\nn3 is replacing the old n3\n",
		`{"open":true,"stage":"copying","joining":["n4"],"leaving":["n1","n2"],"copies":9,"left":4,"copies_per_second":0.05,"seconds_left":80,"waits":"member n4: it copies"}`: "copying: the new owners are receiving their partitions\njoining: n4\nleaving: n1, n2\n" +
			"4 of 9 partition replicas remain to be transferred or verified, about 1m20s at 180 per hour\nwaiting: member n4: it copies\n",
		`{"open":true,"stage":"later","paused":true,"limit":500}`: "later\nthrottle: each member transfers at most 500 objects per second\n" +
			"rebalancing and repair are paused; run \"cartwheel cluster resume\" to continue\n",
	} {
		startAnswering(t, "/cluster/change", answer)
		cartwheel(t, "", "cluster", "status").expect(t, answer, exitDone, want)
	}
	startAnswering(t, "/cluster", wellStatus)
	if got := cartwheel(t, "", "cluster", "members"); got.code != exitDone || !strings.HasPrefix(got.stdout, "NAME") || strings.Count(got.stdout, "\n") != 2 {
		t.Errorf("%+v", got)
	}
	if got := cartwheel(t, "", "cluster", "members", "--json"); got.code != exitDone || !json.Valid([]byte(got.stdout)) || got.stdout[0] != '[' {
		t.Errorf("%+v", got)
	}
}

func TestRingSimulate(t *testing.T) {
	picture := filepath.Join(t.TempDir(), "shares.svg")
	got := cartwheel(t, "", "ring", "simulate", "--nodes", "40", "--partitions", "64", "--add", "1", "--svg", picture)
	if got.code != exitDone || !strings.Contains(got.stdout, "\nno change for ") || !strings.Contains(got.stdout, "transfer: ") {
		t.Errorf("%+v", got)
	}
	if svg, err := os.ReadFile(picture); err != nil || strings.Count(string(svg), "<title>") != 41 {
		t.Errorf("%v: %.300s", err, svg)
	}
	cartwheel(t, "", "ring", "simulate", "--nodes", "0").expect(t, "no nodes", exitUsage, "", "the total must be 1 to 1000 nodes")
	cartwheel(t, "", "ring", "simulate", "--weights", "x").expect(t, "no weight", exitUsage, "", "a comma-separated list of whole numbers")
}

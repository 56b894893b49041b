package node_test

import (
	"cmp"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// These tests check one rule: a node that does not know says so. Every bucket, key, term and value of their data is
// called "needle", so a response that leaves something out has fewer needles than that of a healthy member.

// uninformedState is a state in which a node lacks data or metadata that the cluster has.
type uninformedState struct {
	name string
	// isCutOff means that the node cannot ask the members. Otherwise the node may also give the right response.
	isCutOff bool
	// enter returns a node in the state. The members n1 and n2 stay healthy.
	enter func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node
	// holds, if set, reports whether a state that would end by itself still lasts.
	holds func(m *nodetest.Node) bool
}

var uninformedStates = []uninformedState{
	{name: "waiting with an empty disk", isCutOff: true, enter: func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
		storeNeedles(nodes[0], needleTypes...)
		nodes[2].Stop()
		nodetest.Must(env.T, os.RemoveAll(nodes[2].Config.DataDir))
		env.Restart(nodes, 2)
		return nodes[2]
	}},
	{name: "staged", isCutOff: true, enter: func(env *nodetest.Env, _ []*nodetest.Node) *nodetest.Node {
		return env.StartJoiner("n4", 4, func(c *node.Config) { c.Staged = true })
	}},
	{name: "joining", enter: func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
		storeNeedles(nodes[0], needleTypes...)
		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		return env.StartJoiner("n4", 4)
	}, holds: func(m *nodetest.Node) bool { return m.View() != nil && node.IsJoining(m.View().Ring, m.Self().UUID) }},
	{name: "recovering", enter: func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
		storeNeedles(nodes[0], needleTypes...)
		nodes[2].Stop()
		nodetest.Must(env.T, os.RemoveAll(nodes[2].Config.DataDir+"/objects"))
		env.Restart(nodes, 2)
		// The node would learn of an earlier pause only at its next poll. Its repair starts after one second.
		time.Sleep(500 * time.Millisecond)
		nodes[2].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		return nodes[2]
	}, holds: func(m *nodetest.Node) bool { return m.View() != nil && len(m.Repair().Unsure) > 0 }},
	{name: "isolated", isCutOff: true, enter: func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
		createNeedleType(nodes[0], "sets") // These two types cannot be created while a member is unreachable.
		createNeedleType(nodes[0], "consistent")
		env.CutApart(nodes[:2], nodes[2:])
		return nodes[2]
	}},
	{name: "isolated with the properties", isCutOff: true, enter: func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
		storeNeedles(nodes[0], needleTypes...)
		env.CutApart(nodes[:2], nodes[2:])
		return nodes[2]
	}},
	{name: "removed", isCutOff: true, enter: func(env *nodetest.Env, nodes []*nodetest.Node) *nodetest.Node {
		env.CutApart(nodes[:2], nodes[2:]) // A node that learns of its removal exits.
		nodes[0].PostChange(http.StatusAccepted, `{"remove":["n3"],"force":true}`)
		env.AwaitSettled(nodes[:2]...)
		return nodes[2]
	}},
}

// needleTypes has one bucket type of each kind.
var needleTypes = []string{"default", "needle", "sets", "consistent"}

func createNeedleType(m *nodetest.Node, name string) {
	props := map[string]string{"needle": "", "sets": `"datatype":"set"`, "consistent": `"consistent":true`}
	m.Want(http.StatusNoContent, "PUT", "/types/"+name+"/props", `{"props":{`+props[name]+`}}`, nodetest.AsJSON...)
}

// storeNeedles gives each type a bucket with a change feed, an index and a key.
func storeNeedles(m *nodetest.Node, types ...string) {
	for _, name := range types {
		if name != "default" {
			createNeedleType(m, name)
		}
		bucket := "/types/" + name + "/buckets/needle"
		if name == "sets" {
			m.Want(http.StatusNoContent, "PUT", bucket+"/props", `{"props":{"changes":"24h"}}`, nodetest.AsJSON...)
			m.Want(http.StatusNoContent, "POST", bucket+"/datatypes/needle", `{"add":"needle"}`, nodetest.AsJSON...)
			continue
		}
		m.Want(http.StatusNoContent, "PUT", bucket+"/props", `{"props":{"changes":"24h","indexes":{"needle_bin":"/name"}}}`, nodetest.AsJSON...)
		old, err := m.Request("GET", bucket+"/keys/needle", "")
		nodetest.Must(m.Env.T, err)
		headers := nodetest.AsJSON
		if context := old.Header.Get("X-Riak-Vclock"); context != "" {
			headers = nodetest.WithHeaders(headers, "X-Riak-Vclock", context)
		}
		m.Want(http.StatusNoContent, "PUT", bucket+"/keys/needle", `{"name":"needle"}`, headers...)
	}
	m.Want(http.StatusNoContent, "POST", "/buckets/needles/counters/needle", "1", nodetest.AsText...)
}

// inUninformedStates runs test once for each state, with a node in that state and a healthy member.
func inUninformedStates(t *testing.T, test func(t *testing.T, state uninformedState, uninformed, healthy *nodetest.Node)) {
	for _, state := range uninformedStates {
		t.Run(state.name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				env.AwaitInSync(nodes)
				uninformed := state.enter(env, nodes)
				time.Sleep(20 * time.Second)
				if state.isCutOff {
					storeNeedles(nodes[0], needleTypes...)
					time.Sleep(5 * time.Second) // The members build the indexes.
				}
				test(t, state, uninformed, nodes[0])
			})
		})
	}
}

// needleRequest is a request for the test data through one route.
type needleRequest struct{ method, template, bucketType string }

// needleRequests returns a request for each route of the specification and each bucket type that the route can serve. The
// reads come first, and the changes of the cluster come last.
func needleRequests(spec *specChecker) (requests []needleRequest) {
	for _, template := range slices.Sorted(maps.Keys(spec.doc.Paths.Map())) {
		types := needleTypes[1:]
		if strings.Contains(template, "/datatypes") {
			types = []string{"sets"}
		} else if !strings.Contains(template, "{type}") {
			types = needleTypes[:1]
		}
		for _, method := range slices.Sorted(maps.Keys(spec.doc.Paths.Value(template).Operations())) {
			for _, name := range types {
				requests = append(requests, needleRequest{method, template, name})
			}
		}
	}
	slices.SortStableFunc(requests, func(a, b needleRequest) int { return cmp.Compare(a.phase(), b.phase()) })
	return requests
}

const (
	readPhase = iota
	writePhase
	adminPhase
)

func (r needleRequest) phase() int {
	switch {
	case r.method == "GET" || r.method == "HEAD":
		return readPhase
	case strings.Contains(r.template, "/cluster"):
		return adminPhase
	}
	return writePhase
}

var pathVariable = regexp.MustCompile(`\{\w+\}`)

// sendTo sends the request with the query and the body that its route needs.
func (r needleRequest) sendTo(m *nodetest.Node) (path string, resp nodetest.Response) {
	path = strings.NewReplacer("{type}", r.bucketType, "{field}", "needle_bin", "{file}", "app.js", "{bucket}/counters", "needles/counters").Replace(r.template)
	path = pathVariable.ReplaceAllString(path, "needle")
	body, headers := `{"props":{}}`, nodetest.AsJSON
	switch last := r.template[strings.LastIndex(r.template, "/")+1:]; {
	case last == "changes":
		path, body = path+"?since=all&follow=false", ""
	case last == "explain":
		path += "?type=needle&bucket=needle&key=needle"
	case last == "buckets" || last == "riak":
		path += "?buckets=true"
	case r.phase() == readPhase && (last == "keys" || last == "{bucket}"):
		path += "?keys=true"
	case r.method == "DELETE" && last == "{bucket}":
		path += "?confirm=needle"
	case r.method == "DELETE" && last == "keys":
		path += "?prefix=n&confirm=needle"
	case last == "batch":
		body, headers = `{"op":"get","key":"needle"}`, nodetest.AsBatch
	case strings.Contains(path, "/datatypes"):
		body = `{"add":"needle"}`
	case strings.Contains(path, "/counters/"):
		body = "1"
	}
	if r.method != "POST" && r.method != "PUT" {
		body = ""
	}
	resp, err := m.Request(r.method, path, body, headers...)
	nodetest.Must(m.Env.T, err)
	return path, resp
}

// routesAboutTheNode are the routes whose responses say nothing about the other members or about the data.
var routesAboutTheNode = []string{"", "/", "/openapi.yaml", "/ping", "/livez", "/readyz", "/metrics", "/stats", "/cluster/identity",
	"/cluster/latencies", "/ui", "/ui/{file}", "/debug/pprof", "/debug/pprof/{profile}"}

// failureInBody matches the ways in which a stream, a batch or a report on the members names what has failed.
var failureInBody = regexp.MustCompile(`"status":503|"error":"[^"]|"answers":false`)

func admitsIgnorance(resp nodetest.Response) bool {
	return resp.Status == http.StatusServiceUnavailable || resp.Header.Get(web.IsolatedHeader) != "" ||
		resp.Status == http.StatusOK && failureInBody.MatchString(resp.Body) && !strings.Contains(resp.Body, `"status":404`)
}

// The routes come from openapi.yaml, so a new route is covered without a change here.
func TestEveryRouteAdmitsWhatTheNodeDoesNotKnow(t *testing.T) {
	longtest.Heavy(t)
	t.Run("riak", func(t *testing.T) {
		longtest.LeaveToCheck(t, "the /v1 paths have the same handlers")
		checkEveryRouteWhileUninformed(t, "")
	})
	t.Run("v1", func(t *testing.T) { checkEveryRouteWhileUninformed(t, web.V1Prefix) })
}

func checkEveryRouteWhileUninformed(t *testing.T, prefix string) {
	inUninformedStates(t, func(t *testing.T, state uninformedState, uninformed, healthy *nodetest.Node) {
		spec := newSpecChecker(t, healthy.Want(http.StatusOK, "GET", prefix+"/openapi.yaml", "").Body)
		for _, r := range needleRequests(spec) {
			if r.phase() == adminPhase && !state.isCutOff {
				break // These requests would end the state, and a connected node has all the metadata that they need.
			}
			if state.holds != nil && !state.holds(uninformed) {
				t.Fatalf("the node is not %s before %v", state.name, r)
			}
			restore := func() {
				if r.phase() == writePhase && !state.isCutOff {
					storeNeedles(healthy, r.bucketType)
				}
			}
			restore()
			path, got := r.sendTo(uninformed)
			spec.check(r.method, path, got)
			if admitsIgnorance(got) {
				continue
			}
			restore()
			_, want := r.sendTo(healthy)
			// The success of a HEAD request claims nothing, because its GET request may still fail in the body.
			claimsKnowledge := got.Status < 300 && r.method != "HEAD" && !slices.Contains(routesAboutTheNode, r.template[len(prefix):])
			switch {
			case want.Status == http.StatusNotFound:
				t.Errorf("%s %s: storeNeedles must store data for this route: %v", r.method, path, want)
			case got.Status != want.Status, claimsKnowledge && state.isCutOff,
				claimsKnowledge && r.phase() == readPhase && strings.Count(got.Body, "needle") < strings.Count(want.Body, "needle"):
				t.Errorf("%s %s: got %d %.400q, and a healthy member returns %d %.200q", r.method, path, got.Status, got.Body, want.Status, want.Body)
			}
		}
	})
}

// Gossip still reports all members as up when the request arrives.
func TestUnknownTypeIsConfirmedWithAMajority(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[2].Want(http.StatusNotFound, "GET", "/types/new/buckets/b/keys/k", "")
		env.Net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		nodetest.WantContains(t, nodes[2].Want(http.StatusServiceUnavailable, "GET", "/types/new/buckets/b/keys/k", ""), "only 1 of the 3 members")
		nodes[0].Want(http.StatusNotFound, "GET", "/types/new/buckets/b/keys/k", "")
		if resp := nodes[0].Want(http.StatusOK, "GET", "/types", ""); admitsIgnorance(resp) {
			t.Errorf("a member of the majority returns %v", resp)
		}
	})
}

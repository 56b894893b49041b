package clustertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// jsonInSession returns the headers of a request with a JSON body and a session token.
func jsonInSession(token string) []string {
	return []string{"Content-Type", "application/json", nodetest.SessionHeader, token}
}

// isolateFirst separates the first of three nodes from the others, and waits until both sides have noticed.
func isolateFirst(env *nodetest.Env, nodes []*nodetest.Node) {
	stale := nodes[0]
	env.Net.Partition([]string{stale.Host()}, []string{nodes[1].Host(), nodes[2].Host()})
	for _, m := range nodes[1:] {
		env.Await("the failure detector", func() bool {
			return !m.View().Alive[m.RingIndexOf(stale)] && !stale.View().Alive[stale.RingIndexOf(m)]
		})
	}
}

// A node that cannot reach the session's earlier writes shows the session nothing of its own outdated object.
func TestSessionWritesReturnNothingOlder(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		stale, writer := nodes[0], nodes[1]
		writer.Want(http.StatusNoContent, "POST", "/types/sets/buckets/b/datatypes/other", `{"add":"a"}`, jsonInSession("new")...)
		writer.SetProps(http.StatusNoContent, "max", `{"resolve":"max"}`)
		env.AwaitSettled(nodes...)
		isolateFirst(env, nodes)

		const sets, stored = "/types/sets/buckets/b/datatypes/", "The write was stored."
		tokens := map[string]string{}
		for _, tc := range []struct {
			path, query, first, second string
			status                     int
			text                       string
		}{
			{"/buckets/b/counters/c", "returnvalue=true", "10", "1", http.StatusNoContent, "session=unsatisfied"},
			{sets + "add", "returnbody=true", `{"add":"a"}`, `{"add":"b"}`, http.StatusNoContent, "session=unsatisfied"},
			{sets + "remove", "r=1", `{"add":"a"}`, `{"remove":"a"}`, http.StatusServiceUnavailable, "session unsatisfied"},
			{"/buckets/b/keys/k", "returnbody=true", "10", "1", http.StatusServiceUnavailable, stored},
			{"/buckets/max/keys/k", "returnbody=true&format=json", "10", "1", http.StatusServiceUnavailable, stored},
			{"/buckets/b/keys/quiet", "returnbody=false", "10", "1", http.StatusNoContent, ""},
		} {
			token := writer.Want(http.StatusNoContent, "POST", tc.path, tc.first, jsonInSession("new")...).Header.Get(nodetest.SessionHeader)
			got := stale.Want(tc.status, "POST", tc.path+"?w=1&"+tc.query, tc.second, jsonInSession(token)...)
			nodetest.WantContains(t, got, tc.text)
			tokens[tc.path] = got.Header.Get(nodetest.SessionHeader)
		}
		nodetest.WantContains(t, stale.Want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/k?r=1&w=1", "2",
			append(jsonInSession(tokens["/buckets/b/keys/k"]), "If-Match", "*")...), "session unsatisfied")

		lines := fmt.Sprintf(`{"op":"put","key":"k","value":"v","session":%q}`+"\n"+`{"op":"update","key":"c","update":1,"session":%q}`,
			tokens["/buckets/b/keys/k"], tokens["/buckets/b/counters/c"])
		got := stale.Want(http.StatusOK, "POST", "/buckets/b/batch?w=1&returnbody=true", lines, "Content-Type", "application/x-ndjson")
		if strings.Contains(got.Body, `"value"`) || !strings.Contains(got.Body, stored) || !strings.Contains(got.Body, `"status":204`) {
			t.Errorf("the batch returned %s", got.Body)
		}

		env.Net.HealAll()
		env.AwaitSettled(nodes...)
		if got := writer.Want(http.StatusOK, "GET", "/buckets/b/counters/c?r=all", ""); got.Body != "12" {
			t.Errorf("the counter is %s, want 12", got.Body)
		}
	})
}

// A coordinator that lacks the session's earlier writes fetches them, also if the update was forwarded to it.
func TestSessionWritesCatchUp(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		const bucket = "/types/sets/buckets/b"
		postOperation(nodes[0], bucket+"/datatypes/other", `{"add":"a"}`)
		env.AwaitSettled(nodes...)
		add, _, err := crdt.ParseOperation(crdt.Set, []byte(`{"add":"a"}`))
		nodetest.Must(t, err)
		seen, _, err := crdt.Apply(vclock.Record{}, &crdt.Update{Operation: add},
			crdt.Replica{Actors: vclock.NewActors(1), Time: vclock.TimeOf(time.Now()), MaxBytes: 1 << 20})
		nodetest.Must(t, err)
		for _, tc := range []struct{ key, operation, want, note string }{
			{"add", `{"add":"b"}`, `["a","b"]`, "session=widened"},
			{"remove", `{"remove":"a"}`, `[]`, "session=met"},
			{"reaped", `{"add":"b"}`, `["b"]`, "session=lapsed"},
			{"delete", "", "", ""},
		} {
			k := ring.Key{Type: "sets", Bucket: "b", Key: tc.key}
			last := nodes[nodetest.PreferenceIndices(nodes, k)[2]]
			if tc.key != "reaped" {
				env.StoreObject(k, seen.Object, last)
			}
			headers := jsonInSession(vclock.EncodeSession(seen.Object.Clock, ring.Hash(last.View().Ring.Realm(), k.Name())))
			const quorums = "?r=1&w=1&notfound_ok=true"
			if tc.operation == "" {
				last.Want(http.StatusNoContent, "DELETE", bucket+"/keys/"+tc.key+quorums, "", headers...)
				last.Want(http.StatusNotFound, "GET", bucket+"/datatypes/"+tc.key+"?r=all", "")
				continue
			}
			got := last.Want(http.StatusOK, "POST", bucket+"/datatypes/"+tc.key+quorums+"&returnbody=true", tc.operation, headers...)
			nodetest.WantContains(t, got, `"value":`+tc.want)
			nodetest.WantContains(t, got, tc.note)
			if tc.key == "reaped" {
				nodetest.WantContains(t, got, "No member has the writes")
			}
		}
	})
}

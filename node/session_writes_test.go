package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// jsonInSession returns the headers of a request with a JSON body and a session token.
func jsonInSession(token string) []string {
	return []string{"Content-Type", "application/json", sessionHeader, token}
}

// isolateFirst separates the first of three nodes from the others, and waits until both sides have noticed.
func isolateFirst(env *testEnv, nodes []*testNode) {
	stale := nodes[0]
	env.net.Partition([]string{hostOfNode(stale)}, []string{hostOfNode(nodes[1]), hostOfNode(nodes[2])})
	for _, m := range nodes[1:] {
		env.await("the failure detector", func() bool {
			return !m.View().Alive[m.ringIndexOf(stale)] && !stale.View().Alive[stale.ringIndexOf(m)]
		})
	}
}

// A node that cannot reach the session's earlier writes shows the session nothing of its own outdated object.
func TestSessionWritesReturnNothingOlder(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		stale, writer := nodes[0], nodes[1]
		writer.want(http.StatusNoContent, "POST", "/types/sets/buckets/b/datatypes/other", `{"add":"a"}`, jsonInSession("new")...)
		writer.setProps(http.StatusNoContent, "max", `{"resolve":"max"}`)
		env.awaitSettled(nodes...)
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
			token := writer.want(http.StatusNoContent, "POST", tc.path, tc.first, jsonInSession("new")...).header.Get(sessionHeader)
			got := stale.want(tc.status, "POST", tc.path+"?w=1&"+tc.query, tc.second, jsonInSession(token)...)
			wantContains(t, got, tc.text)
			tokens[tc.path] = got.header.Get(sessionHeader)
		}
		wantContains(t, stale.want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/k?r=1&w=1", "2",
			append(jsonInSession(tokens["/buckets/b/keys/k"]), "If-Match", "*")...), "session unsatisfied")

		lines := fmt.Sprintf(`{"op":"put","key":"k","value":"v","session":%q}`+"\n"+`{"op":"update","key":"c","update":1,"session":%q}`,
			tokens["/buckets/b/keys/k"], tokens["/buckets/b/counters/c"])
		got := stale.want(http.StatusOK, "POST", "/buckets/b/batch?w=1&returnbody=true", lines, "Content-Type", "application/x-ndjson")
		if strings.Contains(got.body, `"value"`) || !strings.Contains(got.body, stored) || !strings.Contains(got.body, `"status":204`) {
			t.Errorf("the batch returned %s", got.body)
		}

		env.net.HealAll()
		env.awaitSettled(nodes...)
		if got := writer.want(http.StatusOK, "GET", "/buckets/b/counters/c?r=all", ""); got.body != "12" {
			t.Errorf("the counter is %s, want 12", got.body)
		}
	})
}

// A coordinator that lacks the session's earlier writes fetches them, also if the update was forwarded to it.
func TestSessionWritesCatchUp(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		const bucket = "/types/sets/buckets/b"
		nodes[0].postOperation(bucket+"/datatypes/other", `{"add":"a"}`)
		env.awaitSettled(nodes...)
		add, _, err := crdt.ParseOperation(crdt.Set, []byte(`{"add":"a"}`))
		must(t, err)
		seen, _, err := crdt.Apply(vclock.Record{}, &crdt.Update{Operation: add},
			crdt.Replica{Actors: vclock.NewActors(1), Time: vclock.TimeOf(time.Now()), MaxBytes: 1 << 20})
		must(t, err)
		for _, tc := range []struct{ key, operation, want, note string }{
			{"add", `{"add":"b"}`, `["a","b"]`, "session=widened"},
			{"remove", `{"remove":"a"}`, `[]`, "session=met"},
			{"reaped", `{"add":"b"}`, `["b"]`, "session=lapsed"},
			{"delete", "", "", ""},
		} {
			k := ring.Key{Type: "sets", Bucket: "b", Key: tc.key}
			last := nodes[preferenceIndices(nodes, k)[2]]
			if tc.key != "reaped" {
				env.storeObject(k, seen.Object, last)
			}
			headers := jsonInSession(vclock.EncodeSession(seen.Object.Clock, ring.Hash(last.View().Ring.Realm(), k.Name())))
			const quorums = "?r=1&w=1&notfound_ok=true"
			if tc.operation == "" {
				last.want(http.StatusNoContent, "DELETE", bucket+"/keys/"+tc.key+quorums, "", headers...)
				last.want(http.StatusNotFound, "GET", bucket+"/datatypes/"+tc.key+"?r=all", "")
				continue
			}
			got := last.want(http.StatusOK, "POST", bucket+"/datatypes/"+tc.key+quorums+"&returnbody=true", tc.operation, headers...)
			wantContains(t, got, `"value":`+tc.want)
			wantContains(t, got, tc.note)
			if tc.key == "reaped" {
				wantContains(t, got, "No member has the writes")
			}
		}
	})
}

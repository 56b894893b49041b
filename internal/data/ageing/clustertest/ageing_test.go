// Package clustertest tests the warnings about aged keys, and their remedy, on clusters in simulated time.
package clustertest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	remedy     = "data-types.md#long-lived-keys"
	nginxLimit = 4096
)

var asJSON = []string{"Content-Type", "application/json"}

// ageKey writes a key as n processes with new actors would, which is much cheaper than n restarts.
func ageKey(env *nodetest.Env, nodes []*nodetest.Node, k ring.Key, n int, write func(vclock.Record, *vclock.Actors) vclock.Record) {
	record := vclock.Record{Object: nodetest.MergedObjects(nodes...)[k.Name()]}
	for range n {
		record = write(record, vclock.NewActors(uint64(len(record.Object.Clock.Unmarked())+1)))
	}
	for _, i := range nodetest.PreferenceIndices(nodes, k)[:min(3, len(nodes))] {
		env.StoreObject(k, record.Object, nodes[i])
	}
}

func overwrite(r vclock.Record, actors *vclock.Actors) vclock.Record {
	return r.Put(vclock.Write{Context: r.Object.Clock, Value: []byte("old"), ContentType: "text/plain", Time: vclock.TimeOf(time.Now())}, actors)
}

func warns(r nodetest.Response) bool {
	return strings.Contains(r.Header.Get("X-Cartwheel-Warning"), remedy)
}

func headerBytes(t *testing.T, r nodetest.Response) int {
	var b strings.Builder
	nodetest.Must(t, r.Header.Write(&b))
	return len("HTTP/1.1 200 OK\r\n\r\n") + b.Len()
}

// wantReported checks the risks that "doctor" prints, and the metric of the alert. An empty path means that no key is aged.
func wantReported(t *testing.T, nodes []*nodetest.Node, path string) {
	t.Helper()
	time.Sleep(3 * time.Second) // Nodes cache the reports of other members.
	alerts := false
	for _, m := range nodes {
		body := m.Want(200, "GET", "/v1/cluster", "").Body
		if strings.Contains(body, remedy) != (path != "") || !strings.Contains(body, path) {
			t.Fatalf("want the aged key %q in %s", path, body)
		}
		alerts = alerts || !strings.Contains(m.Want(200, "GET", "/metrics", "").Body, "\ncartwheel_storage_aged_keys 0")
	}
	if alerts != (path != "") {
		t.Fatalf("the metric is wrong for the aged key %q", path)
	}
}

// wantWarnings sends a write and a batch line through each node. One of four nodes is no owner, and forwards them.
func wantWarnings(t *testing.T, nodes []*nodetest.Node, want bool, bucket, key, body, line string) {
	t.Helper()
	for _, m := range nodes {
		single := m.Want(204, "POST", bucket+key+"?w=all", body, asJSON...)
		batch := m.Want(200, "POST", bucket+"/batch?w=all", line, "Content-Type", "application/x-ndjson")
		if warns(single) != want || strings.Contains(batch.Body, remedy) != want {
			t.Fatalf("%s: want a warning: %t; got %v and %.300s", m.Config.Name, want, single.Header, batch.Body)
		}
	}
}

func TestMapWarnsBeforeItFailsAndCanBeMoved(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const bucket, path, limit = "/v1/types/maps/buckets/b", "/v1/types/maps/buckets/b/datatypes/k", 64 << 10
		nodes := env.StartCluster(4, nodetest.TwoPartitions, func(c *node.Config) { c.Storage.MaxDataTypeBytes = limit })
		k := ring.Key{Type: "maps", Bucket: "b", Key: "k"}
		counters := func(value int) string {
			var fields []string
			for i := range 50 {
				fields = append(fields, fmt.Sprintf(`"c%02d_counter":%d`, i, value))
			}
			return "{" + strings.Join(fields, ",") + "}"
		}
		update := `{"update":` + counters(1) + `}`
		operation, _, err := crdt.ParseOperation(crdt.Map, []byte(update))
		nodetest.Must(t, err)

		total := 0
		increment := func(r vclock.Record, actors *vclock.Actors) vclock.Record {
			replica := crdt.Replica{Actors: actors, Time: r.Object.LatestTime() + 1, Now: time.Now(), MaxBytes: 1 << 20}
			r, _, err := crdt.Apply(r, &crdt.Update{Operation: operation}, replica)
			nodetest.Must(t, err)
			total++
			return r
		}
		ageTo := func(size int) {
			for nodetest.MergedObjects(nodes...)[k.Name()].Size() < size {
				ageKey(env, nodes, k, 5, increment)
			}
		}
		incrementEverywhere := func(key string, wantWarning bool) {
			wantWarnings(t, nodes, wantWarning, bucket, "/datatypes/"+key, update, `{"op":"update","key":"`+key+`","update":`+update+`}`)
			total += 2 * len(nodes)
		}

		incrementEverywhere("k", false)
		ageTo(limit * 6 / 10)
		incrementEverywhere("k", true)
		wantReported(t, nodes, bucket+"/keys/k")

		ageTo(limit * 11 / 10)
		owner := nodetest.PreferenceIndices(nodes, k)[0]
		nodes[owner].StopAbruptly() // A crash gives the node a new actor.
		env.Restart(nodes, owner)
		env.AwaitInSync(nodes)
		m := nodes[owner]
		nodetest.WantContains(t, m.Want(413, "POST", path, update, asJSON...), remedy)

		var old struct{ Value json.RawMessage }
		nodetest.Must(t, json.Unmarshal([]byte(m.Want(200, "GET", path+"?pr=all", "").Body), &old))
		for _, m := range nodes { // The repeats must not count.
			m.Want(204, "POST", path+"-2", `{"update":`+string(old.Value)+`}`, nodetest.WithHeaders(asJSON, "Idempotency-Key", "move")...)
		}
		m.Want(204, "DELETE", bucket+"/keys/k", "")

		incrementEverywhere("k-2", false)
		nodetest.WantContains(t, m.Want(200, "GET", path+"-2", ""), counters(total))
		wantReported(t, nodes, "")
	})
}

func TestNamesSurviveRestartsAndNeedPermission(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/v1/buckets/private/keys/%1B%5B2J%20%3Cb%3E%24%2B%FF"
		operation, _, err := crdt.ParseOperation(crdt.Counter, []byte("1"))
		nodetest.Must(t, err)
		increment := func(r vclock.Record, actors *vclock.Actors) vclock.Record {
			replica := crdt.Replica{Actors: actors, Time: r.Object.LatestTime() + 1, Now: time.Now(), MaxBytes: 1 << 20}
			r, _, err := crdt.Apply(r, &crdt.Update{Operation: operation}, replica)
			nodetest.Must(t, err)
			return r
		}

		nodes := env.StartCluster(1, nodetest.TwoPartitions)
		ageKey(env, nodes, ring.Key{Type: ring.DefaultType, Bucket: "private", Key: "\x1b[2J <b>$+\xff"}, 500, increment)
		nodes[0].Stop()
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		wantReported(t, nodes, path)
		nodes[0].Want(200, "GET", path, "")

		// A crash must not lose the names either, so the running node saves them.
		ageKey(env, nodes, ring.Key{Type: ring.DefaultType, Bucket: "private", Key: "second"}, 500, increment)
		time.Sleep(11 * time.Second)
		file := filepath.Join(nodes[0].Config.DataDir, "aged-keys")
		saved, err := os.ReadFile(file)
		nodetest.Must(t, err)
		if strings.Count(string(saved), `"name"`) != 2 {
			t.Errorf("the running node has saved %q", saved)
		}

		cfg := nodes[0].Config
		cfg.Tokens = filepath.Join(env.Dir, "tokens.yaml")
		for bucket, sees := range map[string]bool{"private": true, "other": false} {
			token, secret, err := auth.NewToken(bucket, auth.Read, "default/"+bucket)
			nodetest.Must(t, err)
			nodetest.Must(t, auth.Add(cfg.Tokens, token))
			nodetest.Must(t, nodes[0].Reload(cfg))

			got := nodes[0].Want(200, "GET", "/v1/cluster", "", "Authorization", "Bearer "+secret, "X-Forwarded-Proto", "https")
			nodetest.WantContains(t, got, remedy)
			if strings.Contains(got.Body, "/private/") != sees {
				t.Errorf("the token for the bucket %s gets %s", bucket, got.Body)
			}
		}
	})
}

func TestReadsWithoutContext(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const keys = "/v1/buckets/b/keys/"
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		for i, key := range []string{"one", "two", "two", "deleted"} {
			m.Want(204, "PUT", "/buckets/b/keys/"+key, fmt.Sprint(100+i), asJSON...)
		}
		m.Want(204, "DELETE", keys+"deleted", "")
		m.Want(204, "PUT", "/v1/types/consistent/buckets/b/keys/k", "1", asJSON...)

		check := func(status int, path string, headers ...string) {
			t.Helper()
			for _, method := range []string{"GET", "HEAD"} {
				for _, include := range []bool{true, false} {
					got := m.Want(status, method, fmt.Sprint(path, "include_context=", include), "", headers...)
					if has := got.Header["X-Cartwheel-Context"] != nil || strings.Contains(got.Body, `"context"`); has != include {
						t.Errorf("%s %sinclude_context=%t returns %v and %s", method, path, include, got.Header, got.Body)
					}
				}
			}
		}
		for _, query := range []string{"?", "?format=json&"} {
			check(200, keys+"one"+query)
			check(304, keys+"one"+query, "If-None-Match", "*")
			check(409, keys+"two"+query)
			check(404, keys+"deleted"+query)
			check(404, keys+"missing"+query)
			check(200, "/v1/types/consistent/buckets/b/keys/k"+query)
		}
		nodetest.WantContains(t, m.Want(409, "GET", keys+"two?include_context=false", ""), "To get the context")

		m.Want(400, "GET", keys+"one?include_context=maybe", "")
		m.Want(400, "GET", "/buckets/b/keys/one?include_context=false", "")
	})
}

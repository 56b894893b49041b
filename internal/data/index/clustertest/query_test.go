package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// queryIndex returns the hits of a _bin field of bucket b from "a" to "z", as "term=key". It reads pages of the given size.
func queryIndex(m *nodetest.Node, field string, limit int) (string, error) {
	q := index.Query{Type: ring.DefaultType, Bucket: "b", Field: field, Limit: limit, Values: true}
	q.Low, _ = terms.Parse(terms.Binary, "a")
	q.High, _ = terms.Parse(terms.Binary, "z")
	var found []string
	for {
		before := len(found)
		err := m.Indexes().Query(context.Background(), q, func(hits []index.Hit) error {
			for _, h := range hits {
				if h.Object.Missing() {
					return fmt.Errorf("the hit %s has no object", h.Key)
				}
				found, q.After = append(found, h.Term+"="+h.Key), h.Position
			}
			return nil
		})
		if err != nil || limit == 0 || len(found)-before < limit {
			return strings.Join(found, " "), err
		}
	}
}

// wantHits checks the hits at each node. A query may fail for a while, but it must never be wrong.
func wantHits(env *nodetest.Env, field, want string, nodes ...*nodetest.Node) {
	env.T.Helper()
	for _, m := range nodes {
		for _, limit := range []int{0, 2} {
			env.Await("a complete query", func() bool {
				got, err := queryIndex(m, field, limit)
				if err == nil && got != want {
					env.T.Errorf("%s, limit %d: got %q, want %q", m.Config.Name, limit, got, want)
				}
				return err == nil
			})
		}
	}
}

func TestIndexLifecycle(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m := nodes[0]
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/h", "v", "Content-Type", "text/plain", "X-Riak-Index-f_bin", "m")
		wantHits(env, "f_bin", "m=h", nodes...)
		m.Put("old", `{"f":["a","x"]}`)
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		m.Put("new", `{"f":"b"}`)
		wantHits(env, "f_bin", "a=old b=new m=h x=old", nodes...)

		m.SetProps(http.StatusNoContent, "b", `{"indexes":null}`)
		m.Overwrite("/buckets/b/keys/old", `{"f":"c"}`)
		wantHits(env, "f_bin", "m=h", nodes...)
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		wantHits(env, "f_bin", "b=new c=old m=h", nodes...)

		nodes[2].Stop()
		m.Delete("new")
		wantHits(env, "f_bin", "c=old m=h", nodes[:2]...)
		env.Restart(nodes, 2)
		nodes[1].Store.ResetDerived()
		wantHits(env, "f_bin", "c=old m=h", nodes...)
	})
}

// writeTerm returns o after a write with the given header term that replaces the siblings of context. The empty term
// stands for a delete.
func writeTerm(o, context vclock.Object, at vclock.Time, term string) vclock.Object {
	w := vclock.Write{Context: context.Clock, Time: at, Deleted: term == ""}
	if term != "" {
		w.Value, w.Meta = []byte("v"), []vclock.Pair{{Name: "x-riak-index-f_bin", Value: term}}
	}
	return vclock.Record{Object: o}.Put(w, vclock.NewActors(uint64(at))).Object
}

// The test reads two owners that have diverged, while the third owner is down.
func TestIndexQueryMergesDivergedReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.AwaitInSync(nodes)
		a, b := nodes[0], nodes[1]
		a.SetProps(http.StatusNoContent, "b", `{"allow_mult":true}`)
		nodetest.PauseRepair(nodes, true)
		nodes[2].Stop()
		store := func(key string, atA, atB vclock.Object) {
			k := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}
			env.StoreObject(k, atA, a)
			if !atB.Missing() {
				env.StoreObject(k, atB, b)
			}
		}
		var none vclock.Object
		s1, s2, other := writeTerm(none, none, 11, "t"), writeTerm(none, none, 12, "t"), writeTerm(none, none, 13, "u")
		// Both owners report the term, but each has replaced the other's sibling.
		store("crossed", writeTerm(s1, s2, 14, "0"), writeTerm(s2, s1, 15, "0"))
		store("single", s1, none)
		store("deleted", s1, writeTerm(s1, s1, 16, ""))
		siblings, _ := vclock.Merge(s1, other)
		store("agreed", siblings, siblings)
		// Under resolve=lww, neither owner shows the term t, but their merge does.
		store("uncovered", siblings, writeTerm(other, other, 17, ""))
		wantHits(env, "f_bin", "t=agreed t=single t=uncovered u=agreed", a, b)
		a.SetProps(http.StatusNoContent, "b", `{"resolve":"lww"}`)
		wantHits(env, "f_bin", "t=single t=uncovered u=agreed", a)
	})
}

func TestIndexQueryAvoidsOwnersWithHints(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)
		order, k := env.InPreferenceOrder(nodes, "b", "k"), ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}
		o := writeTerm(vclock.Object{}, vclock.Object{}, 1, "t")
		env.StoreObject(k, o, order[0])
		order[3].StoreHint(order[1], k, o)
		wantHits(env, "f_bin", "t=k", nodes...)

		order[3].StoreHint(order[2], k, o)
		_, err := queryIndex(order[0], "f_bin", 0)
		if e, ok := errors.AsType[*index.IncompleteError](err); !ok ||
			!slices.ContainsFunc(e.Reasons, func(r string) bool { return strings.Contains(r, "hints") }) {
			t.Errorf("with hints for two owners, the error is %v", err)
		}
	})
}

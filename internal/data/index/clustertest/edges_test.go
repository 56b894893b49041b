package clustertest

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

func TestQueryFailsWhenItsIndexChanges(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		for i := range 3 { // After a value that is larger than a page, no page is fetched ahead.
			m.Put(fmt.Sprint("k", i), `{"f":"t"}`+strings.Repeat(" ", 200_000))
		}
		const path = "/buckets/b/index/f_bin/t?"
		for _, change := range []string{`{"indexes":null}`, `{"indexes":{"f_bin":"/g"}}`} {
			m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
			nextPage := path + "continuation=" + m.AwaitPage(path+"max_results=1").Continuation
			m.WantKeys(nextPage, "k1 k2")
			m.WantKeys(path+"continuation=AXQAAWswUHzRKsVwfak", "k1 k2") // as version 0.6.2 issues it

			term, _ := terms.Parse(terms.Binary, "t")
			q := index.Query{Type: ring.DefaultType, Bucket: "b", Field: "f_bin", Low: term, High: term, Values: true, Reserve: func(int) bool { return false }}
			err := m.Indexes().Query(context.Background(), q, func([]index.Hit) error {
				m.SetProps(http.StatusNoContent, "b", change)
				return nil
			})
			if err == nil {
				t.Errorf("%s: the running query ended as complete", change)
			}
			nodetest.WantContains(t, m.Want(http.StatusBadRequest, "GET", nextPage, ""), "start the query again")
		}
	})
}

// One of the four nodes does not own the only key that has terms.
func TestMistakenIndexDoesNotLookLikeEmptyData(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		env.AwaitInSync(nodes)
		m := nodes[0]
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/a", `{"city":"Oslo","height":"12"}`, nodetest.WithHeaders(nodetest.AsJSON, "X-Riak-Index-h_bin", "t")...)
		m.Put("b", `{"height":"-3.5"}`)
		m.Put("deleted", `{}`)
		m.Delete("deleted")
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"city_bin":"/city","height_num":"/height","id_bin":"/id"}}`)
		m.Want(http.StatusNoContent, "POST", "/types/sets/buckets/b/datatypes/k", `{"add":"tea"}`, nodetest.AsJSON...)
		m.Want(http.StatusNoContent, "PUT", "/types/sets/buckets/b/props", `{"props":{"indexes":{"f_bin":"/f"}}}`, nodetest.AsJSON...)
		time.Sleep(5 * time.Second)
		for _, m := range nodes {
			for query, want := range map[string]string{
				"city_bin/Rome": "", "h_bin/u": "", "$key/z": "",
				"cty_bin/Oslo":               "does not declare",
				"height_int/12":              "does not declare",
				"height_num/0/99":            "No value",
				"height_num/0/9?stream=true": "No value",
			} {
				wantIndexWarning(m, "/buckets/b/index/"+query, want)
			}
			wantIndexWarning(m, "/buckets/other/index/h_bin/t", "does not declare")
			counts := m.Want(http.StatusOK, "GET", "/buckets/b/index?count_terms=true", "")
			nodetest.WantContains(t, counts, `{"values":2,"with_terms":1,"complete":true}`)
			nodetest.WantContains(t, counts, `--numbers`)
			nodetest.WantContains(t, counts, `$key`)
		}
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/types/sets/buckets/b/index?count_terms=true", ""), "data type")
		m.Want(http.StatusBadRequest, "GET", "/buckets/b/index?count_terms=maybe", "")

		for _, other := range nodes[1:] {
			other.Stop()
		}
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets/b/index?count_terms=true", ""), `"complete":false`)
	})
}

func TestTermRegexMatchesBytesOnlyInRiaksIndexes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/%C3%A91", `{"f":"é1"}`, nodetest.WithHeaders(nodetest.AsJSON, "X-Riak-Index-f_bin", "é1")...)
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"declared_bin":"/f"}}`)
		time.Sleep(time.Minute)
		m.WantKeys("/buckets/b/index/declared_bin/%00/%FF?term_regex=%5E.1", "é1")
		for _, field := range []string{"f_bin", "$key"} {
			path := "/buckets/b/index/" + field + "/%00/%FF?term_regex="
			for pattern, want := range map[string]string{"^..1": "é1", "^.1": "", "(*UTF8)^.1": "é1", "^[éè]1": "é1"} {
				m.WantKeys(path+url.QueryEscape(pattern), want)
			}
		}
	})
}

func TestReversedRangeWarns(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k", "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Index-f_int", "9")...)
		for path, want := range map[string]string{"f_int/20/3": "after its end", "f_int/3/20": "", "$key/z/a": "after its end", "$bucket/b": ""} {
			wantIndexWarning(m, "/buckets/b/index/"+path, want)
		}
	})
}

func TestIsolatedNodeDoesNotKnowTheStateOfAnIndex(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		env.Net.Partition([]string{m.Host()}, []string{nodes[1].Host(), nodes[2].Host()})
		nodes[1].SetProps(http.StatusNoContent, "c", `{"indexes":{"n_num":"/n"}}`)
		time.Sleep(5 * time.Second)
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets/b/index", ""), `"state":"unknown"`)
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "GET", "/buckets/c/index", ""), `"state":"ready"`)
		wantIndexWarning(m, "/buckets/c/index", "may be outdated")
		m.Want(http.StatusServiceUnavailable, "GET", "/buckets/c/index/n_num/1", "")
	})
}

// wantIndexWarning checks that the warning of a response contains want, or that there is no warning if want is empty.
func wantIndexWarning(m *nodetest.Node, path, want string) {
	m.Env.T.Helper()
	got := m.Want(http.StatusOK, "GET", path, "").Header.Get("X-Cartwheel-Warning")
	if !strings.Contains(got, want) || want == "" && got != "" {
		m.Env.T.Errorf("%s: %s: the warning is %q, want %q", m.Config.Name, path, got, want)
	}
}

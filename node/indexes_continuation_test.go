package node

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/ring"
)

func TestQueryFailsWhenItsIndexChanges(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		for i := range 3 { // Each value fills one of the smallest pages.
			m.put(fmt.Sprint("k", i), `{"f":"t"}`+strings.Repeat(" ", 20_000))
		}
		const path = "/buckets/b/index/f_bin/t?"
		for _, change := range []string{`{"indexes":null}`, `{"indexes":{"f_bin":"/g"}}`} {
			m.setProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
			nextPage := path + "continuation=" + m.awaitPage(path+"max_results=1").Continuation
			m.wantKeys(nextPage, "k1 k2")
			m.wantKeys(path+"continuation=AXQAAWswUHzRKsVwfak", "k1 k2") // as version 0.6.2 issues it

			term, _ := terms.Parse(terms.Binary, "t")
			q := index.Query{Type: ring.DefaultType, Bucket: "b", Field: "f_bin", Low: term, High: term, Values: true, Reserve: func(int) bool { return false }}
			err := m.Indexes().Query(context.Background(), q, func([]index.Hit) error {
				m.setProps(http.StatusNoContent, "b", change)
				return nil
			})
			if err == nil {
				t.Errorf("%s: the running query ended as complete", change)
			}
			wantContains(t, m.want(http.StatusBadRequest, "GET", nextPage, ""), "start the query again")
		}
	})
}

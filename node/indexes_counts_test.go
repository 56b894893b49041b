package node

import (
	"net/http"
	"testing"
	"time"
)

// One of the four nodes does not own the only key that has terms.
func TestMistakenIndexDoesNotLookLikeEmptyData(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4)
		env.awaitInSync(nodes)
		m := nodes[0]
		m.want(http.StatusNoContent, "PUT", "/buckets/b/keys/a", `{"city":"Oslo","height":"12"}`, withHeaders(asProps, "X-Riak-Index-h_bin", "t")...)
		m.put("b", `{"height":"-3.5"}`)
		m.put("deleted", `{}`)
		m.delete("deleted")
		m.setProps(http.StatusNoContent, "b", `{"indexes":{"city_bin":"/city","height_num":"/height","id_bin":"/id"}}`)
		m.want(http.StatusNoContent, "POST", "/types/sets/buckets/b/datatypes/k", `{"add":"tea"}`, asProps...)
		m.want(http.StatusNoContent, "PUT", "/types/sets/buckets/b/props", `{"props":{"indexes":{"f_bin":"/f"}}}`, asProps...)
		time.Sleep(5 * time.Second)
		for _, m := range nodes {
			for query, want := range map[string]string{
				"city_bin/Rome": "", "h_bin/u": "", "$key/z": "",
				"cty_bin/Oslo":               `Did you mean "city_bin"?`,
				"height_int/12":              `Did you mean "height_num"?`,
				"height_num/0/99":            "No value",
				"height_num/0/9?stream=true": "No value",
			} {
				m.wantIndexWarning("/buckets/b/index/"+query, want)
			}
			m.wantIndexWarning("/buckets/other/index/h_bin/t", "does not declare")
			counts := m.want(http.StatusOK, "GET", "/buckets/b/index?count_terms=true", "")
			wantContains(t, counts, `{"values":2,"with_terms":1,"complete":true}`)
			wantContains(t, counts, `--numbers`)
			wantContains(t, counts, `$key`)
		}
		wantContains(t, m.want(http.StatusOK, "GET", "/types/sets/buckets/b/index?count_terms=true", ""), "data type")
		m.want(http.StatusBadRequest, "GET", "/buckets/b/index?count_terms=maybe", "")

		for _, other := range nodes[1:] {
			other.stop()
		}
		wantContains(t, m.want(http.StatusOK, "GET", "/buckets/b/index?count_terms=true", ""), `"complete":false`)
	})
}

package node

import (
	"net/http"
	"net/url"
	"testing"
	"time"
)

func TestTermRegexMatchesBytesOnlyInRiaksIndexes(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		m.want(http.StatusNoContent, "PUT", "/buckets/b/keys/%C3%A91", `{"f":"é1"}`, withHeaders(asProps, "X-Riak-Index-f_bin", "é1")...)
		m.setProps(http.StatusNoContent, "b", `{"indexes":{"declared_bin":"/f"}}`)
		time.Sleep(time.Minute)
		m.wantKeys("/buckets/b/index/declared_bin/%00/%FF?term_regex=%5E.1", "é1")
		for _, field := range []string{"f_bin", "$key"} {
			path := "/buckets/b/index/" + field + "/%00/%FF?term_regex="
			for pattern, want := range map[string]string{"^..1": "é1", "^.1": "", "(*UTF8)^.1": "é1", "^[éè]1": "é1"} {
				m.wantKeys(path+url.QueryEscape(pattern), want)
			}
		}
	})
}

func TestReversedRangeWarns(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		m.want(http.StatusNoContent, "PUT", "/buckets/b/keys/k", "v", withHeaders(asText, "X-Riak-Index-f_int", "9")...)
		for path, want := range map[string]string{"f_int/20/3": "after its end", "f_int/3/20": "", "$key/z/a": "after its end", "$bucket/b": ""} {
			m.wantIndexWarning("/buckets/b/index/"+path, want)
		}
	})
}

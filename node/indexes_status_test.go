package node

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestIsolatedNodeDoesNotKnowTheStateOfAnIndex(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		m := nodes[0]
		env.net.Partition([]string{m.networkHost()}, []string{nodes[1].networkHost(), nodes[2].networkHost()})
		m.setProps(http.StatusNoContent, "b", `{"indexes":{"f_bin":"/f"}}`)
		nodes[1].setProps(http.StatusNoContent, "c", `{"indexes":{"n_num":"/n"}}`)
		time.Sleep(5 * time.Second)
		wantContains(t, m.want(http.StatusOK, "GET", "/buckets/b/index", ""), `"state":"unknown"`)
		wantContains(t, nodes[1].want(http.StatusOK, "GET", "/buckets/c/index", ""), `"state":"ready"`)
		m.wantIndexWarning("/buckets/c/index", "may be outdated")
		m.want(http.StatusServiceUnavailable, "GET", "/buckets/c/index/n_num/1", "")
	})
}

// wantIndexWarning checks that the warning of a response contains want, or that there is no warning if want is empty.
func (m *testNode) wantIndexWarning(path, want string) {
	m.env.t.Helper()
	got := m.want(http.StatusOK, "GET", path, "").header.Get("X-Cartwheel-Warning")
	if !strings.Contains(got, want) || want == "" && got != "" {
		m.env.t.Errorf("%s: %s: the warning is %q, want %q", m.cfg.Name, path, got, want)
	}
}

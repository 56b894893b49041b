package node

import (
	"net/http"
	"strings"
	"testing"
)

// With two of three nodes down, a write succeeds exactly if its W and any explicit DW are 1.
func TestWriteWithOneNodeLeft(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		n := nodes[0]
		n.setProps(http.StatusNoContent, "one", `{"w":1,"rw":1}`)
		n.setProps(http.StatusNoContent, "explicit", `{"w":1,"rw":1,"dw":"quorum"}`)
		env.awaitSettled(nodes...)
		for _, bucket := range []string{"b", "one", "explicit"} {
			n.want(http.StatusNoContent, "PUT", "/buckets/"+bucket+"/keys/old?w=all", "v", "Content-Type", "text/plain")
		}
		nodes[1].stop()
		nodes[2].stop()
		for _, c := range []struct {
			method, path string
			status       int
		}{
			{"PUT", "b/keys/k?w=1", 204},
			{"PUT", "b/keys/k?w=one", 204},
			{"PUT", "b/keys/k", 503},
			{"PUT", "b/keys/k?rw=1", 503},
			{"PUT", "b/keys/k?w=1&dw=quorum", 503},
			{"PUT", "b/keys/k?w=1&consistency=default", 204},
			{"PUT", "b/keys/k?w=1&consistency=safe", 503},
			{"PUT", "one/keys/k", 204},
			{"PUT", "one/keys/k?w=2", 503},
			{"PUT", "explicit/keys/k?w=1", 503},
			{"PUT", "explicit/keys/k?dw=1", 204},
			{"DELETE", "b/keys/old?rw=1", 204},
			{"DELETE", "b/keys/k?r=1&w=1", 204},
			{"DELETE", "one/keys/old", 204},
			{"DELETE", "explicit/keys/old", 503},
		} {
			n.want(c.status, c.method, "/buckets/"+c.path, "v", "Content-Type", "text/plain")
		}
		for _, c := range [][2]string{{"w=1", `{"op":"put","key":"line","value":"v"}`}, {"rw=1", `{"op":"delete","key":"line"}`}} {
			got := n.want(http.StatusOK, "POST", "/buckets/b/batch?"+c[0], c[1], "Content-Type", "application/x-ndjson")
			if !strings.Contains(got.body, `"status":204`) {
				t.Errorf("batch with %s: %v", c[0], got)
			}
		}
	})
}

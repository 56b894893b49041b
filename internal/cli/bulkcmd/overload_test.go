package bulkcmd_test

import (
	"io"
	"net/http"
	"path"
	"sync"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// The node refuses each kind of request more often than the client retries it.
func TestExportOutlastsAnOverload(t *testing.T) {
	bodies := map[string]string{
		"cluster": `{"cluster":"stub"}`,
		"props":   `{"props":{}}`,
		"keys":    `{"objects":[{"key":"k","status":200,"context":"c","content_type":"text/plain; charset=utf-8","value":"v"}]}{"objects":[]}`,
	}
	var mu sync.Mutex
	refusals := map[string]int{}
	node := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		kind := path.Base(r.URL.Path)
		w.Header().Set("X-Cartwheel-Receipt", "n=3")
		if refusals[kind] < 10 {
			refusals[kind]++
			w.Header().Set("X-Cartwheel-Error-Code", "overloaded")
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, bodies[kind])
	}))

	got := clitest.Run(t, "", "export", "b", "--endpoint", node.URL)
	got.Expect(t, "export", 0, `{"key":"k","context":"c","value":"v"}`+"\n", "exported 1 key\n")
}

package node_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// The plain and the gzip form of a value each have the same ETag on every node, so an ETag from one
// node works in a conditional request to another.
func TestGzipOverTheWire(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		const path = "/buckets/b/keys/long"
		value := strings.Repeat(`{"name":"Åse"}`, 500)
		nodes[0].Want(http.StatusNoContent, "PUT", path+"?w=all", value, "Content-Type", "application/json")
		plain := nodes[1].Want(http.StatusOK, "GET", path, "", "Accept-Encoding", "identity")
		zipped := nodes[2].Want(http.StatusOK, "GET", path, "", "Accept-Encoding", "gzip, deflate")
		z, err := gzip.NewReader(strings.NewReader(zipped.Body))
		if err != nil {
			t.Fatalf("%v: %v", err, zipped.Header)
		}
		if b, err := io.ReadAll(z); err != nil || string(b) != value || plain.Body != value {
			t.Errorf("%d bytes, %v; plain %d", len(b), err, len(plain.Body))
		}
		tag, zipTag := plain.Header.Get("ETag"), zipped.Header.Get("ETag")
		if zipTag != strings.TrimSuffix(tag, `"`)+`.gzip"` || zipped.Header.Get("Content-Length") != strconv.Itoa(len(zipped.Body)) || len(zipped.Body) > len(value)/10 {
			t.Errorf("tags %s and %s, headers %v", tag, zipTag, zipped.Header)
		}
		head := nodes[0].Want(http.StatusOK, "HEAD", path, "", "Accept-Encoding", "gzip").Header
		if head.Get("ETag") != zipTag || head.Get("Content-Encoding") != "gzip" || head.Get("Content-Length") != "" {
			t.Errorf("HEAD: %v", head)
		}
		nodes[1].Want(http.StatusNotModified, "GET", path, "", "Accept-Encoding", "gzip", "If-None-Match", zipTag)
		nodes[1].Want(http.StatusOK, "GET", path, "", "Accept-Encoding", "gzip", "If-None-Match", tag)
		nodes[1].Want(http.StatusNotModified, "GET", path, "", "Accept-Encoding", "identity", "If-None-Match", tag)
		nodes[2].Want(http.StatusNotAcceptable, "GET", path, "", "Accept-Encoding", "identity;q=0")
		nodes[2].Want(http.StatusPreconditionFailed, "PUT", path, "x", "Content-Type", "text/plain", "If-Match", `"other.gzip"`)
		nodes[2].Want(http.StatusNoContent, "PUT", path+"?w=all", "x", "Content-Type", "text/plain", "If-Match", zipTag,
			"X-Riak-Vclock", zipped.Header.Get("X-Riak-Vclock"))
		nodes[1].Want(http.StatusPreconditionFailed, "PUT", path, "y", "Content-Type", "text/plain", "If-Match", zipTag)
		nodes[0].Get("long", "x")
	})
}

// Each named consistency level contacts the number of replicas that it promises. Every receipt
// names the level, including those of errors and of batch lines.
func TestConsistencyNames(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		receipt := func(resp nodetest.Response, start, end string) {
			t.Helper()
			if got := resp.Header.Get("X-Cartwheel-Receipt"); !strings.HasPrefix(got, start) || !strings.HasSuffix(got, end) {
				t.Errorf("receipt %q", got)
			}
		}
		const path = "/buckets/b/keys/k"
		read := func(status int, query, start, end string) {
			t.Helper()
			receipt(nodes[0].Want(status, "GET", path+query, ""), start, end)
		}
		write := func(status int, query, start, end string) {
			t.Helper()
			receipt(nodes[0].Want(status, "PUT", path+query, "v", "Content-Type", "text/plain"), start, end)
		}
		write(http.StatusNoContent, "?consistency=quorum&w=all", "replicas=3 primaries=3", "ring=1 consistency=quorum")
		read(http.StatusOK, "?consistency=eventual", "replicas=1 primaries=1", "ring=1 consistency=eventual")
		read(http.StatusOK, "?consistency=eventual&r=3", "replicas=3 primaries=3", "ring=1 consistency=eventual")
		read(http.StatusOK, "?consistency=quorum", "replicas=2 primaries=2", "ring=1 consistency=quorum")
		read(http.StatusOK, "", "replicas=2 primaries=2", "ring=1")
		resp := nodes[0].Want(http.StatusOK, "POST", "/buckets/b/batch?consistency=eventual", `{"op":"get","key":"k"}`+"\n"+`{"op":"put","key":"l","value":"v"}`+"\n"+
			`{"op":"delete","key":"l"}`+"\n"+`{"op":"get","key":"none"}`+"\n", "Content-Type", "application/x-ndjson")
		if n := strings.Count(resp.Body, `ring=1 consistency=eventual"`); n != 4 {
			t.Errorf("a batch: %s", resp.Body)
		}
		nodes[1].Stop()
		nodes[2].Stop()
		env.Await("the nodes to be marked as down", func() bool {
			alive := nodes[0].View().Alive
			return !alive[0] && !alive[1] || !alive[1] && !alive[2] || !alive[0] && !alive[2]
		})
		read(http.StatusOK, "?consistency=eventual", "replicas=1 primaries=1", "ring=1 consistency=eventual")
		write(http.StatusNoContent, "?consistency=eventual", "replicas=1 primaries=1", "ring=1 consistency=eventual")
		for _, name := range []string{"quorum", "session"} {
			read(http.StatusServiceUnavailable, "?consistency="+name, "replicas=1 primaries=1", "ring=1 consistency="+name)
			write(http.StatusServiceUnavailable, "?consistency="+name, "replicas=1 primaries=1", "ring=1 consistency="+name)
		}
		resp = nodes[0].Want(http.StatusOK, "POST", "/buckets/b/batch?consistency=quorum", `{"op":"get","key":"k"}`+"\n"+`{"op":"put","key":"l","value":"v"}`+"\n",
			"Content-Type", "application/x-ndjson")
		if n := strings.Count(resp.Body, `ring=1 consistency=quorum"`); n != 2 || strings.Count(resp.Body, `"status":503`) != 2 {
			t.Errorf("a batch that fails: %s", resp.Body)
		}
	})
}

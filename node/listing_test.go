package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

// When a client disconnects during a list, all members stop working on the list. The bubble also
// checks that no goroutines leak.
func TestListsStopWhenClientDisconnects(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		var objects []ring.Key
		for i := range 900 {
			objects = append(objects, ring.Key{Bucket: "b", Key: fmt.Sprintf("%04d%s", i, strings.Repeat("x", 1000))})
		}
		for i, k := range objects {
			env.StoreObject(k, nodetest.NewObject(uint64(i+1), 1, false), nodes...)
		}
		pages := func() (n uint64) {
			for _, m := range nodes {
				n += m.ListPages().Stats().Pages
			}
			return n
		}
		for _, m := range nodes {
			m.SetListPages(scan.NewServer(scan.ServerConfig{View: m.ClusterView, IsUnavailable: m.AntiEntropy.IsRecovering, Store: m.NameStore(), PageRecords: 1}))
			for _, to := range nodes {
				env.Net.SetLink(m.Host(), to.Host(), memnet.Link{Delay: 5 * time.Millisecond})
			}
		}
		// A count writes nothing until it is complete, so a failed write cannot reveal the
		// disconnect.
		for _, query := range []string{"keys=stream", "keys=true&sort=true", "keys=count"} {
			before := pages()
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			req, err := http.NewRequestWithContext(ctx, "GET", "http://"+nodes[0].Self().HTTP+"/buckets/b/keys?"+query, nil)
			if err != nil {
				t.Fatal(err)
			}
			if resp, err := env.HTTP.Do(req); err == nil {
				if _, err = io.Copy(io.Discard, resp.Body); err == nil {
					t.Errorf("%s: the list finished before the client disconnected", query)
				}
				resp.Body.Close()
			}
			cancel()
			time.Sleep(time.Second)
			at := pages()
			time.Sleep(time.Minute)
			if more := pages() - at; more > 0 || at-before < 10 {
				t.Errorf("%s: %d pages until the client was gone, %d more after it", query, at-before, more)
			}
		}
	})
}

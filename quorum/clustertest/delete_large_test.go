package clustertest

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// slowHost receives the responses of its peers at 2 MB/s.
type slowHost struct{ *memnet.Host }

func (h slowHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := h.Host.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return slowConn{conn}, nil
}

type slowConn struct{ net.Conn }

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 16<<10)])
	time.Sleep(time.Duration(n) * time.Second / 2_000_000)
	return n, err
}

// The only owner that has the value needs 1.5 s to send it, but is not unresponsive.
func TestDeleteWaitsForLargeValueOfThirdOwner(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3, func(c *node.Config) {
			c.Storage.MemTableBytes = 0
			c.Network = slowHost{c.Network.(*memnet.Host)}
		})
		nodes[0].SetProps(204, "b", `{"r":3,"w":1,"max_value_bytes":4000000}`)
		nodetest.PauseRepair(nodes, true)

		object := nodetest.NewObject(1, 1, false)
		object.Siblings[0].Value = []byte(strings.Repeat("v", 3_000_000))
		nodes[2].MergeLocally("k", "", object)

		if warning := nodes[0].Want(204, "DELETE", keys+"k", "").Header.Get(warningHeader); warning != "" {
			t.Errorf("all owners are up, but the delete warns: %s", warning)
		}
		nodes[0].Want(404, "HEAD", keys+"k", "")
	})
}

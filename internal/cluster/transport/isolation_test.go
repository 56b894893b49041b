package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// lossyDials is a network on which a dial never succeeds if its first SYN was lost.
type lossyDials struct {
	Network
	isLosing atomic.Bool
}

func (n *lossyDials) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.isLosing.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.Network.Dial(ctx, addr)
}

func (n *lossyDials) use(c *Config) {
	n.Network = c.Network
	c.Network = n
}

// The isolations end during a dial, during a backoff, and before a large cluster's idle connection has closed.
func TestEndOfIsolationReconnectsAtOnce(t *testing.T) {
	for _, mode := range []Mode{Plain, Prefer, Require} {
		for _, tc := range []struct {
			members int
			length  time.Duration
		}{{3, 3 * time.Second}, {3, 30 * time.Second}, {3, 32 * time.Second}, {160, 10 * time.Second}} {
			runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
				var network lossyDials
				n1, _ := w.startTLSNode("n1", mode, withMembers(tc.members), network.use)
				w.startTLSNode("n2", mode, withMembers(tc.members))
				n3, _ := w.startTLSNode("n3", mode, withMembers(tc.members))
				w.mustEcho(n1, "n2:8099")

				network.isLosing.Store(true)
				w.net.Partition([]string{"n1"}, []string{"n2"})
				time.Sleep(tc.length)
				network.isLosing.Store(false)
				w.net.HealAll()

				w.mustEcho(n3, "n1:8099")
				time.Sleep(backoffMin)
				if s := n1.Stats(); n1.IsUnreachable("n2:8099") || s.Dials < 2 || !n1.IsReconnecting() {
					t.Errorf("mode %q, %+v: n1 has not reconnected: %+v", mode, tc, s)
				}

				time.Sleep(3 * time.Second)
				for range 20 {
					if n1.IsReconnecting() {
						t.Errorf("mode %q, %+v: idle peers count as an isolation", mode, tc)
					}
					time.Sleep(time.Second)
				}
			})
		}
	}
}

func TestShortSilenceIsAnIsolationOnlyIfThreePeersIgnoreCalls(t *testing.T) {
	for called, want := range map[int]bool{2: false, 3: true} {
		runWithNetwork(t, memnet.Config{}, func(w testEnv) {
			n1 := w.startNode("n1")
			peers := []string{"n2", "n3", "n4"}
			for _, name := range peers {
				w.startNode(name)
				w.mustEcho(n1, name+":8099")
			}

			time.Sleep(time.Millisecond)
			w.net.Partition([]string{"n1"}, peers)
			var result <-chan callResult
			for _, name := range peers[:called] {
				result = callAsync(n1, name+":8099", Request{Kind: echoKind})
			}
			time.Sleep(700 * time.Millisecond)
			w.net.HealAll()

			w.must((<-result).err)
			if got := n1.IsReconnecting(); got != want {
				t.Errorf("IsReconnecting is %v after calls to %d peers", got, called)
			}
		})
	}
}

func TestOneIdlePeerIsNoIsolation(t *testing.T) {
	for _, members := range []int{2, 17, 160} {
		runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
			n1 := w.startNode("n1", withMembers(members))
			n2 := w.startNode("n2", withMembers(members))
			w.mustEcho(n1, "n2:8099")

			for second := range 30 {
				if n1.IsReconnecting() || n2.IsReconnecting() {
					t.Errorf("with %d members, a node is reconnecting after %d idle seconds", members, second)
				}
				time.Sleep(time.Second)
			}
		})
	}
}

package gossip

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet"
)

// resolveTo returns a Lookup that gives every name these addresses.
func resolveTo(ips ...string) hostaddr.Lookup {
	return func(context.Context, string) (addrs []netip.Addr, _ error) {
		for _, ip := range ips {
			addrs = append(addrs, netip.MustParseAddr(ip))
		}
		return addrs, nil
	}
}

func TestRouteToMemberThatAnnouncesLoopback(t *testing.T) {
	const announced = "127.0.1.1:7000"
	for _, test := range []struct {
		ips  []string // what the member's name resolves to on this machine
		want string
	}{
		{[]string{"10.0.0.1"}, "10.0.0.1:7000"},
		// In the other cases, the member is on this machine and may listen only on the address that it announces.
		{[]string{"127.0.1.1"}, announced},
		{[]string{"127.0.1.1", "10.0.0.1"}, announced},
		{[]string{"fe80::1", "127.0.1.1"}, announced},
	} {
		g := &Gossip{ctx: t.Context(), cfg: Config{Lookup: resolveTo(test.ips...), Logger: slog.New(slog.DiscardHandler)}}
		g.mu.routes = map[string]netip.AddrPort{}
		g.updateRoute("uuid", "db1:7000")
		if got := g.routeTo(memberlist.Address{Addr: announced, Name: "uuid"}); got != test.want {
			t.Errorf("the name resolves to %v: traffic goes to %s, want %s", test.ips, got, test.want)
		}
	}
}

// distantNetwork delays connections to other hosts.
type distantNetwork struct {
	transport.Network
	host string
}

func (n distantNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if host, _, _ := net.SplitHostPort(addr); host != n.host {
		time.Sleep(100 * time.Millisecond)
	}
	return n.Network.Dial(ctx, addr)
}

// A seed such as a headless Kubernetes service also lists the node itself, and that address responds first.
func TestNodeIsNotIntroducedByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Seed: 1, Link: memnet.Link{Delay: time.Millisecond}})
		c := newCluster(t, func(host string) transport.Network { return distantNetwork{n.Host(host), host} }, 1, 2)
		c.seeds, c.lookup = []string{"peers:7000"}, resolveTo("10.0.1.1", "10.0.1.2")
		c.start(0)
		defer c.nodes[0].stop(t)
		<-c.nodes[0].Introduced() // A node that reaches only itself must not wait forever.
		c.start(1)
		defer c.nodes[1].stop(t)
		<-c.nodes[1].Introduced()
		for _, p := range c.nodes[1].Peers() {
			if !p.Alive {
				t.Errorf("the node was introduced before it knew that %s is up", p.Name)
			}
		}
	})
}

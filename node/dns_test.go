package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// fakeDNS is a name server whose records a test can change.
type fakeDNS struct{ records sync.Map }

func (d *fakeDNS) set(name string, ips ...string) {
	var addrs []netip.Addr
	for _, ip := range ips {
		addrs = append(addrs, netip.MustParseAddr(ip))
	}
	d.records.Store(name, addrs)
}

func (d *fakeDNS) lookup(_ context.Context, name string) ([]netip.Addr, error) {
	if addrs, ok := d.records.Load(name); ok {
		return addrs.([]netip.Addr), nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// configure returns cfg with d as its resolver, and with the given seeds.
func (d *fakeDNS) configure(cfg node.Config, join ...string) node.Config {
	cfg.Lookup, cfg.Network, cfg.Join = d.lookup, namedNetwork{cfg.Network, d.lookup}, join
	return cfg
}

// namedNetwork lets an in-memory network listen on host names.
type namedNetwork struct {
	transport.Network
	lookup hostaddr.Lookup
}

func (n namedNetwork) Listen(addr string) (net.Listener, error) {
	addrs, err := n.lookup.Expand(context.Background(), addr)
	if err != nil {
		return nil, err
	}
	return n.Network.Listen(addrs[0])
}

// wantWaiting checks that the node is still not ready after some seconds, and that it gives this reason.
func wantWaiting(m *nodetest.Node, reason string) {
	m.Env.T.Helper()
	time.Sleep(8 * time.Second)
	if err := m.Ready(); err == nil || !strings.Contains(err.Error(), reason) {
		m.Env.T.Fatalf("%s: Ready() = %v, want %q", m.Config.Name, err, reason)
	}
}

func TestJoinNameWithSeveralAddresses(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		// Each node finds itself first, and then dead addresses.
		var nodes []*nodetest.Node
		for i := 1; i <= 2; i++ {
			d := new(fakeDNS)
			d.set("peers", fmt.Sprintf("10.0.0.%d", i), "fd00::1", "10.0.0.99", "10.0.0.1", "10.0.0.2")
			nodes = append(nodes, env.Start(d.configure(env.Config(fmt.Sprintf("n%d", i), i, 2), "peers:7000")))
		}
		env.Await("the bootstrap", func() bool { return nodetest.AllConnected(nodes) })
		nodes[0].Put("k", "v")

		d := new(fakeDNS)
		joiner := env.Start(d.configure(env.Config("n3", 3, 1), "peers:7000"))
		wantWaiting(joiner, "peers:7000 cannot be resolved")
		d.set("peers", "10.0.0.3")
		wantWaiting(joiner, "peers:7000 resolves only to this node")
		d.set("peers", "10.0.0.3", "10.0.0.99", "10.0.0.2")
		env.Await("the join", func() bool { return nodetest.AllConnected(append(nodes, joiner)) })
		joiner.Get("k", "v")
	})
}

func TestMembersFindEachOtherByNameAfterAllHaveMoved(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		nodes[1].Stop()
		change, err := props.ParseChange("", "b", []byte(`{"props":{"allow_mult":false}}`))
		nodetest.Must(t, err)
		_, err = nodes[0].Props.Apply(change) // Without a majority, the node would refuse a client's change.
		nodetest.Must(t, err)
		nodes[0].Stop()

		first, second := new(fakeDNS), new(fakeDNS)
		first.set("peers", "10.0.0.11")
		second.set("peers", "10.0.0.12", "10.0.0.99", "10.0.0.11")
		nodes[0] = env.Start(first.configure(env.Config("n1", 11, 2), "peers:7000"))
		env.Await("n1 to serve", func() bool { return nodes[0].Ready() == nil })
		nodes[1] = env.Start(second.configure(env.Config("n2", 12, 2), "peers:7000"))
		env.Await("n2 to serve", func() bool { return nodes[1].Ready() == nil })
		if !nodes[1].FetchedLosses() || nodes[1].BucketProp("b", "allow_mult") != false {
			t.Error("n2 serves without having fetched the metadata")
		}
		env.Await("the members to see each other", func() bool { return nodetest.AllConnected(nodes) })
	})
}

// Earlier releases could create a second cluster behind one name.
func TestJoinNameLeadsToTwoClusters(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		a, b := env.Start(env.Config("a", 1, 1)), env.Start(env.Config("b", 2, 1))
		env.Await("both clusters", func() bool { return a.Ready() == nil && b.Ready() == nil })
		d := new(fakeDNS)
		d.set("peers", "10.0.0.3", "10.0.0.2", "10.0.0.1")
		joiner := env.Start(d.configure(env.Config("c", 3, 1), "peers:7000"))
		wantWaiting(joiner, "two different clusters")
		joiner.Stop()

		b.Stop()
		b = env.Start(d.configure(env.Config("b", 2, 1), "peers:7000"))
		<-b.Exited
		if !errors.Is(b.Err, membership.ErrOtherCluster) || !strings.Contains(b.Err.Error(), "without --join") {
			t.Errorf("b exited with %v", b.Err)
		}
		b.Err = nil
	})
}

func TestAdvertisedNameWithSeveralAddresses(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		d := new(fakeDNS)
		d.set("db1", "10.0.0.99", "fd00::1", "10.0.0.1")
		d.set("db2", "10.0.0.2", "10.0.0.1")
		var nodes []*nodetest.Node
		for i, name := range []string{"db1", "db2"} {
			cfg := d.configure(env.Config(name, i+1, 2), "db1:7000")
			cfg.Advertise = name
			nodes = append(nodes, env.Start(cfg))
		}
		wantWaiting(nodes[1], "db2:7000 also resolves to another node, at 10.0.0.1:7000")
		d.set("db2", "10.0.0.2")
		env.Await("the bootstrap", func() bool { return nodetest.AllConnected(nodes) })
		if got := nodes[0].Bootstrapper.Address().String(); got != "10.0.0.1:7000" {
			t.Errorf("db1 announces %s, where it does not listen", got)
		}
	})
}

func TestOwnNameResolvesToLoopback(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var nodes []*nodetest.Node
		for i, name := range []string{"db1", "db2"} {
			d := new(fakeDNS)
			d.set("db1", "10.0.0.1")
			d.set("db2", "10.0.0.2")
			d.set(name, "127.0.1.1")
			cfg := d.configure(env.Config(name, i+1, 2), "db1:7000", "db2:7000")
			cfg.Advertise = name
			nodes = append(nodes, env.Start(cfg))
		}
		env.Await("the bootstrap", func() bool { return nodetest.AllConnected(nodes) })
		for range 60 {
			time.Sleep(500 * time.Millisecond)
			if !nodetest.AllConnected(nodes) {
				t.Fatal("a member is reported as down")
			}
		}
	})
}

func TestNodeOnLoopbackDoesNotJoinOtherMachines(t *testing.T) {
	for _, host := range []string{"db1", "127.0.1.1"} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			d := new(fakeDNS)
			d.set("db1", "127.0.1.1")
			d.set("db2", "2001:db8::2")
			cfg := env.Config("db1", 1, 2)
			cfg.HTTP, cfg.Peer, cfg.Network = host+":80", host+":7000", env.Net.Host("127.0.1.1")
			wantWaiting(env.Start(d.configure(cfg, "db1:7000", "db2:7000")), "cannot reach this node at the loopback address 127.0.1.1:7000")
			for _, flag := range []string{"--peer", "--http"} {
				if warned := strings.Contains(env.Logs.String(), flag+" resolves to a loopback address"); warned != (host == "db1") {
					t.Errorf("%s %s: warned: %v", flag, host, warned)
				}
			}
		})
	}
}

func TestJoinAddressIsAnHTTPPort(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		cfg := env.Config("n2", 2, 1)
		cfg.Join = []string{env.StartCluster(1)[0].Self().HTTP}
		wantWaiting(env.Start(cfg), "10.0.0.1:80 accepts connections but does not respond as a peer, so check whether --join lists a node's --http address")
		if log := env.Logs.String(); !strings.Contains(log, "waiting to join the cluster") || strings.Contains(log, "waiting to bootstrap") {
			t.Error("the node does not say that it is waiting to join")
		}
	})
}

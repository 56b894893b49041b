package node_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/testkit/nodetest"
)

// slowDNS is a fakeDNS whose lookups take time.
type slowDNS struct {
	fakeDNS
	delay atomic.Int64 // a time.Duration
}

// startMember starts one of two members at 10.0.0.host, and points its name there.
func (d *slowDNS) startMember(env *nodetest.Env, name string, host int) *nodetest.Node {
	d.set(name, fmt.Sprintf("10.0.0.%d", host))
	d.set("peers", "10.0.0.1", "10.0.0.2")

	cfg := env.Config(name, host, 2)
	cfg.Advertise = name
	cfg.Join = []string{"peers:7000"}
	cfg.Lookup = func(ctx context.Context, name string) ([]netip.Addr, error) {
		if err := timeutil.Sleep(ctx, time.Duration(d.delay.Load())); err != nil {
			return nil, &net.DNSError{Err: err.Error(), Name: name, IsTimeout: true}
		}
		return d.lookup(ctx, name)
	}
	return env.Start(cfg)
}

func TestMembersReconnectWithoutDNS(t *testing.T) {
	for name, breakDNS := range map[string]func(*slowDNS){
		"all name servers are down": func(d *slowDNS) { d.delay.Store(int64(time.Hour)) },
		"the names are unknown":     func(d *slowDNS) { d.records.Clear() },
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				d := new(slowDNS)
				nodes := []*nodetest.Node{d.startMember(env, "a", 1), d.startMember(env, "b", 2)}
				env.Await("the bootstrap", func() bool { return nodetest.AllConnected(nodes) })

				breakDNS(d)
				env.CutApart(nodes[:1], nodes[1:])
				env.Net.HealAll()
				env.Await("the members to reconnect", func() bool { return nodetest.AllConnected(nodes) })
			})
		})
	}
}

func TestMemberMovesWhileTheFirstNameServerIsDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		d := new(slowDNS)
		d.delay.Store(int64(5 * time.Second))
		nodes := []*nodetest.Node{d.startMember(env, "a", 1), d.startMember(env, "b", 2)}
		env.Await("the bootstrap", func() bool { return nodetest.AllConnected(nodes) })

		nodes[1].Stop()
		restartedAt := time.Now()
		nodes[1] = d.startMember(env, "b", 12)
		env.Await("b to serve", func() bool { return nodes[1].Ready() == nil })
		if took := time.Since(restartedAt); took > 7*time.Second {
			t.Errorf("the restart took %v, so its lookups have not overlapped", took)
		}

		response, err := env.HTTP.Post("http://10.0.0.12/buckets/b/keys/k?pw=2", "text/plain", http.NoBody)
		nodetest.Must(t, err)
		nodetest.Must(t, response.Body.Close())
		if response.StatusCode != http.StatusNoContent {
			t.Errorf("the first write after the restart got %s", response.Status)
		}

		env.Await("a to follow the name", func() bool { return nodetest.AllConnected(nodes) })
	})
}

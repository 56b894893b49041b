package node_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

const certifiedCluster = "11111111-2222-4333-8444-555555555555"

// peerCA is a certificate authority for the nodes of a test.
type peerCA struct {
	*certs.Authority
	env *nodetest.Env
}

func newPeerCA(env *nodetest.Env, cluster string) peerCA {
	a, err := certs.NewAuthority(cluster, certs.Days(100))
	nodetest.Must(env.T, err)
	return peerCA{a, env}
}

func (a peerCA) issue(role certs.Role, name string, v certs.Validity) certs.Bundle {
	b, err := a.Issue(role, name, v)
	nodetest.Must(a.env.T, err)
	return b
}

// certify is a configuration option that gives a node a new key and certificate.
func (a peerCA) certify(c *node.Config) {
	c.Certs, c.Auth = filepath.Join(a.env.Dir, "certs-"+c.Name), auth.Off
	nodetest.Must(a.env.T, a.issue(certs.RoleNode, c.Name, certs.Days(90)).Write(c.Certs, certs.RoleNode))
}

// fakeTrust is a transport.Trust that presents the given certificate, if any, and accepts every
// peer.
type fakeTrust certs.Bundle

func (fakeTrust) Mode() transport.Mode                                 { return transport.Require }
func (fakeTrust) Generations() (uint64, uint64)                        { return 0, 0 }
func (fakeTrust) Check([]*x509.Certificate, string) *transport.Refusal { return nil }

func (v fakeTrust) TLS() *tls.Config {
	cfg := &tls.Config{InsecureSkipVerify: true}
	if v.Chain != nil {
		cfg.Certificates = []tls.Certificate{certs.Bundle(v).Certificate()}
	}
	return cfg
}

// tryPeerRequest connects to m from host as the node uuid, and requests its bucket properties. It
// returns the error text, or "" on success.
func tryPeerRequest(m *nodetest.Node, host, uuid string, trust transport.Trust) string {
	tr, err := transport.New(transport.Config{
		Network: m.Env.Net.Host(host), Listen: host + ":7000", Node: uuid, Cluster: m.Bootstrapper.Chain().Document().Part(), Trust: trust,
	})
	nodetest.Must(m.Env.T, err)
	defer tr.Close()
	if _, err := (&rpc.Client{Transport: tr, RingVersion: func() uint64 { return 0 }}).CallAddr(context.Background(), m.Self().Peer, cluster.KindDocument, []byte("props")); err != nil {
		return err.Error()
	}
	return ""
}

func TestPeersWithInvalidCertificatesAreRejected(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		ca := newPeerCA(env, certifiedCluster)
		nodes := env.StartCluster(2, ca.certify)
		n1, uuid := nodes[0], nodes[1].Self().UUID
		otherCluster := *ca.Authority
		otherCluster.Cluster = "sister"
		now, day := time.Now(), 24*time.Hour
		node := func(a peerCA, name string, from time.Duration) fakeTrust {
			return fakeTrust(a.issue(certs.RoleNode, name, certs.Validity{From: now.Add(from), Until: now.Add(from + day)}))
		}
		if why := tryPeerRequest(n1, "10.0.8.99", uuid, node(ca, "n2", -time.Hour)); why != "" || n1.View().Ring.Cluster() != certifiedCluster {
			t.Fatalf("a member: %s; cluster %s", why, n1.View().Ring.Cluster())
		}
		for i, tc := range []struct {
			trust        transport.Trust
			reason, says string
		}{
			{nil, "plain", "requires TLS"},
			{fakeTrust{}, "no_certificate", "no certificate"},
			{node(newPeerCA(env, certifiedCluster), "n2", -time.Hour), "authority", "not in ca.crt"},
			{fakeTrust(ca.issue(certs.RoleClient, "n2", certs.Days(1))), "role", "not for a node"},
			{node(peerCA{&otherCluster, env}, "n2", -time.Hour), "cluster", "of cluster sister"},
			{node(ca, "n1", -time.Hour), "name", "belongs to member n2"},
			{node(ca, "n2", -2*day), "date", "expired on 1999-12-31"},
			{node(ca, "n2", day), "date", "not valid before 2000-01-02"},
		} {
			host := fmt.Sprint("10.0.8.", i+1)
			errText := tryPeerRequest(n1, host, uuid, tc.trust)
			time.Sleep(15 * time.Second) // the log keeps only five lines per message and minute
			last := nodes[1].Monitor.Health(t.Context()).Peers["n1"].Refusals[0]
			if last.Peer != host || last.Reason != tc.reason {
				t.Errorf("%s: the status has %+v", tc.reason, last)
			}
			for where, text := range map[string]string{"the peer's error": errText, "the status": last.Why, "the log": env.Logs.String()} {
				if !strings.Contains(text, tc.says) {
					t.Errorf("%s lacks %q: %.300s", where, tc.says, text)
				}
			}
		}
		var counted float64
		for _, s := range n1.Samples() {
			if s.Name == "peers_refused_total" {
				counted += s.Value
			}
		}
		if counted != 8 || !nodetest.AllConnected(nodes) || env.Net.PacketsSent() > 0 {
			t.Errorf("%v refusals, together %v, %d packets by UDP", counted, nodetest.AllConnected(nodes), env.Net.PacketsSent())
		}
	})
}

func TestRemovedPeerCertificateIsRejected(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		ca := newPeerCA(env, certifiedCluster)
		nodes := env.StartCluster(3, ca.certify)
		env.AwaitSettled(nodes...)
		gone := nodes[2]
		old, err := certs.ReadBundle(gone.Config.Certs, certs.RoleNode)
		nodetest.Must(t, err)
		time.Sleep(2 * time.Second)
		env.CutApart(nodes[:2], nodes[2:])
		nodetest.Must(t, nodes[0].Reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{gone.Self().UUID}}))
		env.AwaitSettled(nodes[:2]...)
		env.Net.HealAll()
		wantExit := func(m *nodetest.Node) {
			select {
			case <-m.Exited:
			case <-time.After(time.Minute):
				t.Fatal("the removed node is still running")
			}
			if !errors.Is(m.Err, membership.ErrRemoved) {
				t.Errorf("the removed node exited with %v", m.Err)
			}
			m.Err = nil
		}
		wantExit(gone)
		wantExit(env.Start(gone.Config))

		nodes[0].Stop()
		nodes[1].Stop()
		nodes[0], nodes[1] = env.Start(nodes[0].Config), env.Start(nodes[1].Config)
		fresh := env.StartJoiner("n3", 3, func(c *node.Config) { c.DataDir, c.Certs, c.Auth = c.DataDir+"-fresh", gone.Config.Certs, auth.Off })
		time.Sleep(20 * time.Second)
		if err := fresh.Ready(); err == nil || !strings.Contains(err.Error(), "key of a removed node") {
			t.Fatalf("with a new directory and the old certificate: %v", err)
		}
		ca.certify(&node.Config{Name: "n3"})
		env.AwaitSettled(nodes[0], nodes[1], fresh)
		time.Sleep(15 * time.Second)
		// This includes the new member, which has never been connected to the removed one.
		for m, uuid := range map[*nodetest.Node]string{nodes[0]: fresh.Self().UUID, nodes[1]: gone.Self().UUID, fresh: "new"} {
			if why := tryPeerRequest(m, "10.0.8.1", uuid, fakeTrust(old)); !strings.Contains(why, "removed node") {
				t.Errorf("%s responded to the old certificate with %q", m.Config.Name, why)
			}
		}

		fresh.Stop() // The node loses its disk, but keeps its key.
		replacement := env.StartJoiner("n3", 3, func(c *node.Config) {
			c.DataDir, c.Certs, c.Auth, c.Replace = c.DataDir+"-heir", gone.Config.Certs, auth.Off, "n3"
		})
		env.AwaitSettled(nodes[0], nodes[1], replacement)
		nodetest.Must(t, nodes[0].Reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{replacement.Self().UUID}}))
		env.AwaitSettled(nodes[:2]...)
		<-replacement.Exited
	})
}

func TestPeerTLSRolloutWithoutDowntime(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		ca := newPeerCA(env, nodes[0].View().Ring.Cluster())
		plain := func() string { return strings.Join(nodes[0].PeerTLSReport(nodes[0].View()).Plain, " ") }
		for i, want := range []string{"n2 n3", "n3", ""} {
			nodes[i].Stop()
			cfg := nodes[i].Config
			cfg.TLS = certs.Prefer
			ca.certify(&cfg)
			nodes[i] = env.Start(cfg)
			env.AwaitSettled(nodes...)
			if plain() != want {
				t.Errorf("n1 talks without TLS to %q, want %q", plain(), want)
			}
		}
		// reloadEach reconfigures one node at a time, while the nodes keep calling each other.
		reloadEach := func(change func(*node.Config)) {
			for _, m := range nodes {
				cfg := m.Config
				change(&cfg)
				nodetest.Must(t, m.Reload(cfg))
				for i := range 60 {
					_, err := nodes[i%3].Peers.Call(t.Context(), nodes[(i+1+i%2)%3].Self().UUID, cluster.KindHealthReport, nil)
					nodetest.Must(t, err)
					time.Sleep(50 * time.Millisecond)
				}
			}
		}
		next := newPeerCA(env, ca.Cluster)
		signs := func(a peerCA, trusted ...*x509.Certificate) func(*node.Config) {
			return func(c *node.Config) {
				b := a.issue(certs.RoleNode, c.Name, certs.Days(90))
				c.TLS, b.Authorities = certs.Require, trusted
				nodetest.Must(t, b.Write(c.Certs, certs.RoleNode))
			}
		}
		reloadEach(signs(ca, ca.Certificate, next.Certificate))
		reloadEach(signs(next, ca.Certificate, next.Certificate))
		reloadEach(signs(next, next.Certificate))
		reloadEach(func(c *node.Config) { c.TLS = certs.Prefer })
		reloadEach(func(c *node.Config) { c.TLS = certs.Plain })
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?pw=3", "v", "Content-Type", "text/plain")
		if log := env.Logs.String(); plain() != "n2 n3" || !nodetest.AllConnected(nodes) || strings.Contains(log, "this node rejected the connection with a peer") {
			t.Errorf("plain %q, together %v, or the log has a refusal", plain(), nodetest.AllConnected(nodes))
		}
	})
}

func TestPeerCertificateAndDirectory(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		ca := newPeerCA(env, certifiedCluster)
		first := env.StartCluster(1, ca.certify)[0]
		second := env.StartJoiner("n2", 2, ca.certify, func(c *node.Config) { c.Join = nil })
		env.Await("a second ring", func() bool { return second.Ready() == nil })
		if _, err := second.Peers.CallAddr(t.Context(), first.Self().Peer, cluster.KindDocument, []byte("ring")); !errors.Is(err, transport.ErrWrongCluster) {
			t.Errorf("two rings with the same CA must reject each other, got %v", err)
		}
		first.Stop()
		cfg := first.Config
		newPeerCA(env, "other").certify(&cfg)
		if _, err := node.New(cfg); err == nil || !strings.Contains(err.Error(), "--cluster "+certifiedCluster) {
			t.Errorf("a start with another cluster's certificate: %v", err)
		}
	})
}

package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/testkit/memnet"
)

// testTrust accepts all peers or none.
type testTrust struct {
	pair       tls.Certificate
	mode       atomic.Value
	refusal    atomic.Pointer[Refusal]
	own, rules atomic.Uint64
}

func newTrust(tb testing.TB, m Mode) *testTrust {
	ca, err := certs.NewAuthority("c", certs.Days(1))
	if err != nil {
		tb.Fatal(err)
	}
	b, err := ca.Issue(certs.RoleNode, "n", certs.Days(1))
	if err != nil {
		tb.Fatal(err)
	}
	t := &testTrust{pair: b.Certificate()}
	t.set(m)
	return t
}

func (t *testTrust) use(c *Config)                              { c.Trust, c.RemovedPeerKind = t, openKind }
func (t *testTrust) set(m Mode)                                 { t.mode.Store(m); t.own.Add(1) }
func (t *testTrust) refuse(r *Refusal)                          { t.refusal.Store(r); t.rules.Add(1) }
func (t *testTrust) Mode() Mode                                 { return t.mode.Load().(Mode) }
func (t *testTrust) Generations() (uint64, uint64)              { return t.own.Load(), t.rules.Load() }
func (t *testTrust) Check([]*x509.Certificate, string) *Refusal { return t.refusal.Load() }

func (t *testTrust) TLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{t.pair}, ClientAuth: tls.RequestClientCert,
		InsecureSkipVerify: true, SessionTicketsDisabled: true,
	}
}

// startTLSNode starts a node in the given TLS mode. With the empty mode, the node has no Trust.
func (w testEnv) startTLSNode(name string, m Mode, change ...func(*Config)) (*Transport, *testTrust) {
	if m == "" {
		return w.startNode(name, change...), nil
	}
	trust := newTrust(w, m)
	return w.startNode(name, append(change, trust.use)...), trust
}

func (w testEnv) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w testEnv) packetArrives(from, to *Transport) bool {
	_, err := from.Gossip().Packets().WriteTo([]byte("ping"), Addr(to.Addr().String()))
	w.must(err)
	w.must(to.Gossip().Packets().SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
	buf := make([]byte, 16)
	n, sender, err := to.Gossip().Packets().ReadFrom(buf)
	return err == nil && string(buf[:n]) == "ping" && sender.String() == from.Addr().String()
}

func (w testEnv) streamArrives(from, to *Transport) bool {
	out, err := from.Gossip().Dial(to.Addr().String(), time.Second)
	if err != nil {
		return false
	}
	_, err = out.Write([]byte("state"))
	out.Close()
	select {
	case in := <-to.Gossip().Streams():
		defer in.Close()
		got, unread := io.ReadAll(in)
		return err == nil && unread == nil && string(got) == "state"
	case <-time.After(time.Second):
		return false
	}
}

// dialRawTLS runs the TLS handshake and the authentication directly, and returns the peer's
// authMessage.
func (w testEnv) dialRawTLS(addr string, own authMessage) (c *tls.Conn, other authMessage) {
	c = tls.Client(w.dialRaw(addr).Conn, newTrust(w, Require).TLS())
	w.must(errors.Join(own.writeTo(c), other.readFrom(c), own.writeTo(c)))
	return c, other
}

func TestAllTLSModeCombinations(t *testing.T) {
	modes := []Mode{"", Plain, Prefer, Require}
	for i := range len(modes) * len(modes) {
		from, to := modes[i/len(modes)], modes[i%len(modes)]
		t.Run(fmt.Sprintf("%s to %s", from, to), func(t *testing.T) {
			runWithNetwork(t, memnet.Config{}, func(w testEnv) {
				a, _ := w.startTLSNode("a", from)
				b, _ := w.startTLSNode("b", to)
				speaks := func(m Mode) bool { return m == Prefer || m == Require }
				works := (to != Require || speaks(from)) && (from != Require || to != "")
				large := bytes.Repeat([]byte("0123456789"), 60_000)
				got := callSync(a, "b:8099", Request{Kind: echoKind, Payload: large})
				call, stream, packet := bytes.Equal(got.Payload, large), w.streamArrives(a, b), w.packetArrives(a, b)
				if call != works || stream != works || packet != works {
					w.Errorf("call %v (%v), stream %v, packet %v; want all %v", call, got.err, stream, packet, works)
				}
				for _, n := range []*Transport{a, b} {
					if _, latest := n.Refusals(); works != (len(latest) == 0) || works && n.Stats().Rejected > 0 {
						w.Errorf("%s has the refusals %v, and rejected %d", n.Addr(), latest, n.Stats().Rejected)
					}
				}
				plain := from != Require && !(speaks(from) && speaks(to))
				if works && (a.PlainPeers()["uuid-b"] != plain || b.PlainPeers()["uuid-a"] != plain || (w.net.PacketsSent() > 0) != plain) {
					w.Errorf("plain: %v, %v, %d packets by UDP; want %v", a.PlainPeers(), b.PlainPeers(), w.net.PacketsSent(), plain)
				}
			})
		})
	}
}

func TestModeChangeFailsNoCall(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: 2 * time.Millisecond}}, func(w testEnv) {
		barrier := func(c *Config) { c.Barrier = openKind }
		a, ofA := w.startTLSNode("a", Plain, barrier)
		b, ofB := w.startTLSNode("b", Plain, barrier)
		var calls []<-chan callResult
		for _, mode := range []Mode{Plain, Prefer, Require, Require, Prefer, Plain} {
			for _, trust := range []*testTrust{ofA, ofB} {
				trust.set(mode)
				for range 300 {
					calls = append(calls, callAsync(a, "b:8099", Request{Kind: delayedKind, Payload: []byte("700ms")}))
					callAsync(a, "b:8099", Request{Kind: openKind})
					time.Sleep(7 * time.Millisecond)
					if quiet := a.SinceLastActivity("b:8099"); quiet > 200*time.Millisecond {
						w.Fatalf("%s: the peer shows no activity for %v", mode, quiet)
					}
				}
			}
			udp, err := w.net.Host("b").ListenPacket("b:8099")
			if err == nil {
				udp.Close()
			}
			if (err == nil) != (mode == Require) || b.PlainPeers()["uuid-a"] != (mode == Plain) || !w.packetArrives(a, b) {
				w.Errorf("%s: taking the UDP port: %v; plain: %v; or a packet is lost", mode, err, b.PlainPeers())
			}
			w.must(callSync(a, "b:8099", Request{Kind: openKind}).err)
		}
		for _, c := range calls {
			w.must((<-c).err)
		}
	})
}

func TestRefusalClosesOpenConnections(t *testing.T) {
	for i := range 4 {
		byCaller, reason := i%2 == 0, []string{"date", ReasonRemoved}[i/2]
		runWithNetwork(t, memnet.Config{}, func(w testEnv) {
			a, ofA := w.startTLSNode("a", Require)
			b, trust := w.startTLSNode("b", Require)
			refuser, refused := b, a
			if byCaller {
				refuser, refused, trust = a, b, ofA
			}
			inFlight := callAsync(a, "b:8099", Request{Kind: delayedKind, Payload: []byte("3s")})
			before := w.packetArrives(a, b)
			synctest.Wait()
			trust.refuse(&Refusal{reason, "as the test says"})
			w.must((<-inFlight).err)
			got := callSync(a, "b:8099", Request{Kind: echoKind})
			if !strings.Contains(fmt.Sprint(got.err, string(got.Payload)), "as the test says") || !before || w.packetArrives(a, b) || w.streamArrives(a, b) {
				w.Errorf("%d: something still passes; the call: %v", i, got)
			}
			got = callSync(a, "b:8099", Request{Kind: openKind})
			if served := got.err == nil && got.Status == StatusOK; served != (reason == ReasonRemoved && !byCaller) {
				w.Errorf("%d: the call of RemovedPeerKind: %v", i, got)
			}
			for n, want := range map[*Transport]string{refuser: reason, refused: ReasonByPeer} {
				if counts, latest := n.Refusals(); counts[want] == 0 || latest[0].Text != "as the test says" {
					w.Errorf("%d: %s has %v, %v", i, n.Addr(), counts, latest)
				}
			}
			trust.refuse(nil)
			time.Sleep(6 * time.Second)
			w.mustEcho(a, "b:8099")
			if _, latest := a.Refusals(); slices.ContainsFunc(latest, func(r RefusalRecord) bool { return r.Peer == "b:8099" }) {
				w.Errorf("%d: a refusal is still reported after the peer has been reached again: %v", i, latest)
			}
		})
	}
}

// A version without TLS ignores the request to reconnect, so its connection must be closed.
func TestPlainCallerIsDisconnected(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		b, trust := w.startTLSNode("b", Prefer)
		c := w.dialRaw("b:8099")
		w.swapHellos(c, rawHello())
		trust.set(Require)
		for range 11 {
			_, _ = c.Write(encodeFrame(header{flags: flagHeartbeat}, nil)) // The last write may fail.
			time.Sleep(time.Second)
		}
		if s := b.Stats(); s.Incoming != 0 || s.HeartbeatTimeouts != 0 {
			w.Errorf("%+v", s)
		}
		if got := w.swapHellos(w.dialRaw("b:8099"), rawHello()); got.cluster != "a node with --tls require" {
			w.Errorf("a plain caller is told %+v", got)
		}
	})
}

func TestCallerThatIgnoresRefusalIsNotServed(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		b, trust := w.startTLSNode("b", Require)
		for _, tc := range []struct {
			node    string
			refusal *Refusal
			sends   []byte
		}{
			{"another than in the hello", nil, rawHello().appendTo(nil)},
			{"raw", &Refusal{"date", "expired"}, rawHello().appendTo(nil)},
			{"raw", &Refusal{ReasonRemoved, "removed"}, []byte(gossipMagic)},
			{"raw", &Refusal{ReasonRemoved, "removed"}, []byte(packetMagic + "\x00\x00")},
		} {
			trust.refuse(tc.refusal)
			c, got := w.dialRawTLS("b:8099", authMessage{Node: tc.node, Clock: time.Now().Add(24 * time.Hour)})
			if tc.refusal != nil && !strings.HasSuffix(got.Refusal.Text, "clocks of the two nodes are 24h0m0s apart") {
				w.Errorf("the caller is told %v", got.Refusal)
			}
			_, _ = c.Write(tc.sends) // The connection may already be closed.
			if n, _ := c.Read(make([]byte, 1)); n > 0 || b.Stats().GossipStreams > 0 {
				w.Errorf("%+v is served", tc)
			}
		}
		old := tls.Client(w.dialRaw("b:8099").Conn, &tls.Config{MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true})
		err := old.Handshake()
		synctest.Wait()
		if counts, _ := b.Refusals(); err == nil || counts[ReasonHandshake] != 1 {
			w.Errorf("TLS 1.2: %v, %v", err, counts)
		}
	})
}

func TestBarrierOverTLS(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		b, _ := w.startTLSNode("b", Require, func(c *Config) { c.Barrier = echoKind })
		abandoned, _ := w.dialRawTLS("b:8099", authMessage{Node: "uuid-a"})
		_, err := exchangeHellos(context.Background(), abandoned, rawHello(func(h *hello) { h.node = "uuid-a" }))
		w.must(err)
		a, _ := w.startTLSNode("a", Require)
		w.mustEcho(a, "b:8099")
		_, err = abandoned.Write(encodeFrame(header{id: 1, kind: uint8(ignoredKind), timeoutMillis: 1000}, nil))
		if synctest.Wait(); b.Stats().Requests != 1 {
			w.Errorf("a request came after the barrier; its write: %v", err)
		}
	})
}

func TestPacketsOvertakeCallsAndSurviveReconnects(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: 5 * time.Millisecond}}, func(w testEnv) {
		a, _ := w.startTLSNode("a", Require)
		b, _ := w.startTLSNode("b", Require)
		var last <-chan callResult
		for range 30 {
			last = callAsync(a, "b:8099", Request{Kind: echoKind, Payload: make([]byte, 200<<10)})
		}
		if !w.packetArrives(a, b) || len(last) > 0 {
			w.Error("the packet did not come before the calls")
		}
		w.must((<-last).err)
		w.must(b.Close())
		if b, _ = w.startTLSNode("b", Require); !w.packetArrives(a, b) {
			w.Error("the first packet after a restart is lost")
		}
		time.Sleep(6 * time.Minute)
		if !w.packetArrives(a, b) {
			w.Error("the first packet after a long pause is lost")
		}
	})
}

type countedWrites struct {
	net.Conn
	n int
}

func (c *countedWrites) Write(b []byte) (int, error) { c.n++; return c.Conn.Write(b) }

func TestRecordsShareAWrite(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		b, _ := w.startTLSNode("b", Require)
		below := &countedWrites{Conn: w.dialRaw("b:8099").Conn}
		c := b.newTLSConn(tls.Client, below, nil)
		w.must(c.Handshake())
		below.n = 0
		if _, err := c.Write(make([]byte, 3*recordBytes)); err != nil || below.n != 1 {
			w.Errorf("%d writes, %v", below.n, err)
		}
	})
}

func TestRefusalsAreBounded(t *testing.T) {
	rs, now, lines := refusalLog{counts: map[string]uint64{}}, time.Now(), 0
	for i := range 1000 {
		if rs.recordRefusal(fmt.Sprint(i%100), *plainRefusal(), now) {
			lines++
		}
	}
	if lines != maxRefusals || rs.counts[ReasonPlain] != 1000 || !rs.recordRefusal("99", *plainRefusal(), now.Add(refusalTTL)) {
		t.Errorf("%d lines, counts %v, latest %v", lines, rs.counts, rs.latest)
	}
}

func TestWrongProtocolIsExplainedInLog(t *testing.T) {
	for first, want := range map[string]string{
		tlsMagic + "\x01\x05": "uses TLS, but this node was started without --certs",
		"GET ":                "an HTTP request on the peer port",
		"POST":                "an HTTP request on the peer port",
		"\x00abc":             `starts with the unexpected bytes \"\\x00abc`,
	} {
		runWithNetwork(t, memnet.Config{}, func(w testEnv) {
			var log bytes.Buffer
			b := w.startNode("b", func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			_, err := io.WriteString(w.dialRaw("b:8099").Conn, first)
			w.must(err)
			time.Sleep(time.Second)
			if b.Close(); !strings.Contains(log.String(), want) {
				w.Errorf("after %q the log lacks %q: %s", first, want, &log)
			}
		})
	}
}

package httpserver

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
)

// clientSocket counts the bytes that a client has sent.
type clientSocket struct {
	net.Conn
	sent int64
}

func (c *clientSocket) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.sent += int64(n)
	return n, err
}

// tlsPair is a real TLS connection to a node that has just been paused. The node reads only when the test says so.
type tlsPair struct {
	t      *testing.T
	client *tls.Conn
	socket *clientSocket
	server *sniffingConn
}

func newTLSPair(t *testing.T, version uint16) *tlsPair {
	p := &tlsPair{t: t}
	authority, err := certs.NewAuthority("c", certs.Days(9))
	p.must(err)
	bundle, err := authority.Issue(certs.RoleNode, "a", certs.Days(9))
	p.must(err)

	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	p.must(err)
	defer tcp.Close()
	l := NewListener(tcp, 0)
	l.TLS = func() (*tls.Config, bool) {
		return &tls.Config{Certificates: []tls.Certificate{bundle.Certificate()}}, true
	}
	l.MayHaveDelayed = func(time.Time) bool { return true }

	socket, err := net.Dial("tcp", tcp.Addr().String())
	p.must(err)
	t.Cleanup(func() { socket.Close() })
	p.socket = &clientSocket{Conn: socket}
	p.client = tls.Client(p.socket, &tls.Config{RootCAs: bundle.Pool(), ServerName: "localhost", MaxVersion: version})
	accepted, err := l.Accept()
	p.must(err)
	t.Cleanup(func() { accepted.Close() })
	p.server = accepted.(*sniffingConn)

	handshake := make(chan error)
	go func() { handshake <- p.client.Handshake() }()
	p.server.ConnectionState()
	p.must(<-handshake)
	return p
}

func (p *tlsPair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// send sends each text as a record of its own.
func (p *tlsPair) send(texts ...string) {
	for _, text := range texts {
		_, err := io.WriteString(p.client, text)
		p.must(err)
	}
	p.awaitArrival()
}

func (p *tlsPair) sendAlert() {
	p.must(p.client.CloseWrite())
	p.awaitArrival()
}

func (p *tlsPair) awaitArrival() {
	deadline := time.Now().Add(2 * time.Minute)
	for {
		if info, ok := readTCPInfo(p.server.Conn); ok && int64(info.Bytes_received) >= p.socket.sent {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("the kernel does not report the %d bytes that the client has sent", p.socket.sent)
		}
		time.Sleep(time.Millisecond) // Only a read could wait for the kernel.
	}
}

// expect reads the text, and then checks the sender.
func (p *tlsPair) expect(text string, wantLeft bool) {
	p.t.Helper()
	got := make([]byte, len(text))
	_, err := io.ReadFull(p.server, got)
	p.must(err)
	if hasLeft := p.server.HasLeft(); string(got) != text || hasLeft != wantLeft {
		p.t.Errorf("the node has read %.40q, and HasLeft is %v; want %.40q and %v", got, hasLeft, text, wantLeft)
	}
}

func TestTLSCloseAlertIsAClose(t *testing.T) {
	request := strings.Repeat("request ", 12)
	for name, run := range map[string]func(*tlsPair){
		"the alert waits behind the request": func(p *tlsPair) {
			p.send(request, "12")
			p.sendAlert()
			p.expect(request+"12", true)
		},
		"the alert follows a large request": func(p *tlsPair) {
			large := strings.Repeat(request, 300)
			p.send(large)
			p.sendAlert()
			p.expect(large, true)
		},
		"the alert is still in the kernel": func(p *tlsPair) {
			p.send(request + "body")
			p.expect(request, false)
			p.sendAlert()
			p.expect("body", true)
		},
		"a body has the size of an alert": func(p *tlsPair) {
			p.send(request, "12")
			p.expect(request+"12", false)
		},
		"the client pipelines": func(p *tlsPair) {
			p.send(request, request)
			p.expect(request, false)
			p.send(request)
			p.expect(request, false)
			p.expect(request, false)
		},
	} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			t.Run(fmt.Sprint(name, ", ", tls.VersionName(version)), func(t *testing.T) { run(newTLSPair(t, version)) })
		}
	}
}

// The fast path would otherwise hand a pipeline over to net/http.
func TestReadingAheadKeepsARecordWhole(t *testing.T) {
	p := newTLSPair(t, tls.VersionTLS13)
	p.send(getRoot, getRoot)
	p.expect(getRoot, false)

	got := make([]byte, 100)
	if n, err := p.server.Read(got); string(got[:n]) != getRoot {
		t.Errorf("one read returns %q, %v", got[:n], err)
	}
}

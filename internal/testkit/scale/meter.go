package scale

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/memnet"
)

// A Class is a type of traffic. The classes below 256 are the values of [cluster.Kind], and cover requests and their
// responses.
type Class int

// These classes cover the traffic that is not a request or a response.
const (
	Heartbeats Class = 256 + iota
	Handshakes
	GossipPackets
	GossipStreams
)

var classNames = map[Class]string{
	Heartbeats: "heartbeats", Handshakes: "handshakes", GossipPackets: "gossip packets", GossipStreams: "gossip streams",
	Class(cluster.KindHello): "hello", Class(cluster.KindBootstrap): "bootstrap", Class(cluster.KindJoin): "join",
	Class(cluster.KindDocument): "document fetch", Class(cluster.KindDocumentPush): "document push",
	Class(cluster.KindBallot): "ring ballot", Class(cluster.KindChangeProgress): "membership poll",
	Class(cluster.KindRead): "read", Class(cluster.KindMerge): "merge", Class(cluster.KindForward): "forward",
	Class(cluster.KindRangeState): "replica state", Class(cluster.KindRangePage): "list page",
	Class(cluster.KindOwnership): "ownership", Class(cluster.KindHealthReport): "health report",
	Class(cluster.KindConsoleStatus): "status", Class(cluster.KindProbe): "probe",
	Class(cluster.KindRoots): "anti-entropy roots", Class(cluster.KindEndSession): "anti-entropy end",
	Class(cluster.KindIndexState): "index state", Class(cluster.KindIndexPage): "index page",
	Class(cluster.KindChanges): "feed poll", Class(cluster.KindReapStep): "reaping step",
	Class(cluster.KindReapBarrier): "reaping barrier",
}

func (c Class) String() string {
	if name, ok := classNames[c]; ok {
		return name
	}
	return fmt.Sprintf("kind %d", int(c))
}

// Traffic counts messages and their bytes, without the headers of TCP, UDP and IP.
type Traffic struct{ Messages, Bytes int64 }

func (t Traffic) plus(u Traffic) Traffic { return Traffic{t.Messages + u.Messages, t.Bytes + u.Bytes} }

// A source is a class of traffic that one host sends.
type source struct {
	host  string
	class Class
}

// meter counts the traffic between nodes. It is safe for concurrent use.
type meter struct {
	mu          sync.Mutex
	sent        map[source]Traffic
	connections int // open connections for requests
}

func (m *meter) add(s source, t Traffic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent[s] = m.sent[s].plus(t)
}

// reset returns the traffic since the last call, and the number of open connections for requests.
func (m *meter) reset() (sent map[source]Traffic, connections int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	sent, m.sent = m.sent, map[source]Traffic{}
	return sent, m.connections
}

func (m *meter) addConnections(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.connections += n
}

// meteredHost is a node's network. Both directions of a stream are counted at the end that has dialled it.
type meteredHost struct {
	*memnet.Host
	meter *meter
}

func (h meteredHost) ListenPacket(addr string) (net.PacketConn, error) {
	c, err := h.Host.ListenPacket(addr)
	if err != nil {
		return nil, err
	}
	return meteredPackets{c, h}, nil
}

func (h meteredHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	remote, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	c, err := h.Host.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &meteredConn{Conn: c, meter: h.meter, out: direction{host: h.Name()}, in: direction{host: remote}}, nil
}

type meteredPackets struct {
	net.PacketConn
	host meteredHost
}

func (p meteredPackets) WriteTo(b []byte, addr net.Addr) (int, error) {
	p.host.meter.add(source{p.host.Name(), GossipPackets}, Traffic{1, int64(len(b))})
	return p.PacketConn.WriteTo(b, addr)
}

// These constants repeat the released wire format of package transport.
const (
	callMagic        = "CWR1"
	helloHeaderBytes = 10
	frameHeaderBytes = 30

	flagResponse  = 1 << 0
	flagMore      = 1 << 1
	flagPart      = 1 << 2
	flagHeartbeat = 1 << 4
)

// meteredConn follows the frames of a stream, and attributes each frame to a class.
type meteredConn struct {
	net.Conn
	meter *meter

	mu      sync.Mutex
	out, in direction
	// pending holds the classes of the requests without a response, by id. It is nil in a gossip stream.
	pending map[uint64]Class
	closed  bool
}

// direction is the state of the parser for one direction of a stream.
type direction struct {
	host      string // the sender
	hasBegun  bool   // the first message has been counted
	header    []byte // the bytes of the next header that have been seen
	bodyBytes int    // the bytes that precede the next header
}

func (c *meteredConn) Write(b []byte) (int, error) {
	c.count(&c.out, b) // The response may be read before Write returns.
	return c.Conn.Write(b)
}

func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.count(&c.in, b[:n])
	return n, err
}

func (c *meteredConn) Close() error {
	c.mu.Lock()
	if c.pending != nil && !c.closed {
		c.meter.addConnections(-1)
	}
	c.closed = true
	c.mu.Unlock()
	return c.Conn.Close()
}

// count passes the next bytes of one direction through its parser.
func (c *meteredConn) count(d *direction, b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(b) == 0 || c.closed {
		return
	}
	if !c.out.hasBegun && string(b[:min(len(b), len(callMagic))]) == callMagic {
		c.pending = map[uint64]Class{}
		c.meter.addConnections(1)
	}
	if c.pending == nil {
		t := Traffic{Bytes: int64(len(b))}
		if !d.hasBegun {
			t.Messages, d.hasBegun = 1, true
		}
		c.meter.add(source{d.host, GossipStreams}, t)
		return
	}
	for len(b) > 0 {
		skipped := min(d.bodyBytes, len(b))
		d.bodyBytes, b = d.bodyBytes-skipped, b[skipped:]
		size := frameHeaderBytes
		if !d.hasBegun {
			size = helloHeaderBytes
		}
		taken := min(size-len(d.header), len(b))
		d.header, b = append(d.header, b[:taken]...), b[taken:]
		if len(d.header) == size {
			c.countHeader(d)
			d.hasBegun, d.header = true, d.header[:0]
		}
	}
}

// countHeader counts the handshake message or the frame whose header is complete, and sets the size of its body.
func (c *meteredConn) countHeader(d *direction) {
	h, class, messages := d.header, Handshakes, int64(1)
	if d.bodyBytes = int(binary.BigEndian.Uint16(h[4:])); d.hasBegun {
		d.bodyBytes = int(binary.BigEndian.Uint32(h)) + 4 - frameHeaderBytes
		id, flags := binary.BigEndian.Uint64(h[8:]), h[17]
		switch {
		case flags&flagHeartbeat != 0:
			class = Heartbeats
		case flags&flagResponse == 0:
			class = Class(h[16])
			c.pending[id] = class
		default:
			// A response without a request asks the caller to reconnect, and counts as a handshake.
			if requested, ok := c.pending[id]; ok {
				class = requested
			}
			if flags&flagMore == 0 {
				delete(c.pending, id)
			}
		}
		if flags&flagPart != 0 {
			messages = 0
		}
	}
	c.meter.add(source{d.host, class}, Traffic{messages, int64(len(h) + d.bodyBytes)})
}

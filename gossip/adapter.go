package gossip

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// adapter implements memberlist's transport on top of a Wire.
type adapter struct {
	wire    Wire
	self    netip.AddrPort
	route   func(memberlist.Address) string // see Gossip.routeTo
	packets chan *memberlist.Packet
	reader  sync.WaitGroup
	closed  chan struct{}
	once    sync.Once
}

var _ memberlist.NodeAwareTransport = (*adapter)(nil)

// maxQueuedPackets limits the received packets that wait for memberlist. Further packets are
// dropped, as they would be by a full socket buffer.
const maxQueuedPackets = 256

// newAdapter returns an adapter, and starts its packet reader, which runs until Shutdown.
func newAdapter(w Wire, self netip.AddrPort, route func(memberlist.Address) string) *adapter {
	a := &adapter{wire: w, self: self, route: route, packets: make(chan *memberlist.Packet, maxQueuedPackets), closed: make(chan struct{})}
	_ = w.Packets().SetReadDeadline(time.Time{}) // The first read reports any error.
	a.reader.Go(a.readPackets)
	return a
}

// readPackets reads packets from the transport and queues them for memberlist, until Shutdown is
// called. It drops a packet if the queue is full. After a read error it pauses for 50 ms and
// continues.
func (a *adapter) readPackets() {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := a.wire.Packets().ReadFrom(buf)
		select {
		case <-a.closed:
			return
		default:
		}
		if err != nil {
			// An error may concern only one packet, such as an ICMP message or a short buffer.
			// Pause briefly, so that a persistent error does not cause a busy loop.
			select {
			case <-a.closed:
				return
			case <-time.After(50 * time.Millisecond):
			}
			continue
		}
		// Copy the packet, because buf is reused while memberlist processes it.
		p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: time.Now()}
		select {
		case a.packets <- p:
		default:
		}
	}
}

// FinalAdvertiseAddr implements memberlist.Transport. It ignores its arguments, and returns the IP
// address and port that this node advertises.
func (a *adapter) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return a.self.Addr().AsSlice(), int(a.self.Port()), nil
}

func (a *adapter) PacketCh() <-chan *memberlist.Packet { return a.packets }
func (a *adapter) StreamCh() <-chan net.Conn           { return a.wire.Streams() }

// address is a packet's destination in text form, which the Wire accepts as a net.Addr.
type address string

func (address) Network() string  { return "udp" }
func (a address) String() string { return string(a) }

func (a *adapter) WriteTo(b []byte, addr string) (time.Time, error) {
	_, err := a.wire.Packets().WriteTo(b, address(addr))
	return time.Now(), err
}

func (a *adapter) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return a.WriteTo(b, a.route(addr))
}

func (a *adapter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return a.wire.Dial(addr, timeout)
}

func (a *adapter) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return a.wire.Dial(a.route(addr), timeout)
}

// Shutdown stops the packet reader. The port belongs to the transport and stays open.
func (a *adapter) Shutdown() error {
	a.once.Do(func() {
		close(a.closed)
		// The deadline interrupts a pending read. It can only fail on a closed socket, which
		// interrupts the read too.
		_ = a.wire.Packets().SetReadDeadline(time.Unix(1, 0))
	})
	a.reader.Wait()
	return nil
}

// levelHandler maps the prefixes of memberlist's log lines, such as "[WARN]", to slog levels. It
// lowers each by one level, except for debug lines.
type levelHandler struct{ slog.Handler }

// Enabled always returns true, because the level of a memberlist message is known only after Handle
// has parsed its text.
func (h levelHandler) Enabled(context.Context, slog.Level) bool { return true }

// Handle removes the level prefix, such as "[WARN] ", from a memberlist log message, and logs the
// message at a lower level: errors as warnings, warnings as info, and the rest as debug. A message
// about refuting a suspicion is always logged as debug.
func (h levelHandler) Handle(ctx context.Context, r slog.Record) error {
	level, text := slog.LevelDebug, r.Message
	for mark, l := range map[string]slog.Level{"[WARN] ": slog.LevelInfo, "[ERR] ": slog.LevelWarn, "[ERROR] ": slog.LevelWarn, "[INFO] ": slog.LevelDebug, "[DEBUG] ": slog.LevelDebug} {
		if rest, ok := strings.CutPrefix(text, mark); ok {
			level, text = l, rest
		}
	}
	if strings.HasPrefix(text, "memberlist: Refuting ") { // normal whenever a member restarts
		level = slog.LevelDebug
	}
	if !h.Handler.Enabled(ctx, level) {
		return nil
	}
	out := slog.NewRecord(r.Time, level, text, r.PC)
	return h.Handler.Handle(ctx, out)
}

package memnet

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"
)

// Config configures a [Net]. A zero field selects its default.
type Config struct {
	Seed         uint64        // seed of all random decisions; 0 is a valid seed
	Link         Link          // parameters of all links, unless SetLink overrides them
	StreamBytes  int           // limit on unread bytes per stream direction; default 64 KiB
	StallTimeout time.Duration // time after which a stream with held data fails; default 15 s

	// OnSend sees each packet and stream segment that a host sends, even if it is then lost. It runs
	// while the network is locked, and must not keep data.
	OnSend func(from, to string, data []byte)
}

// Link describes the behaviour of one direction between two hosts. The zero Link has no delay and
// no faults.
type Link struct {
	Delay      time.Duration // minimum delay of packets and stream data
	Jitter     time.Duration // maximum extra delay, which reorders packets but not stream data
	Drop       float64       // probability that a packet is lost
	Duplicate  float64       // probability that a packet arrives twice
	ResetEvery int64         // mean number of bytes before a stream is reset; 0 means never

	// ResetOnHeal is the probability that a stream with held data is reset when the link is healed.
	ResetOnHeal float64
}

// Net is an in-memory network of hosts. It does not need to be closed.
type Net struct {
	cfg Config

	mu              sync.Mutex // guards all state of the network; released while waiting
	hosts           map[string]*host
	links           map[[2]string]*link
	topologyChanged signal // broadcast when the state of a link or host changes
}

// host is the state that all Host values with the same name share.
type host struct {
	name        string
	incarnation int // number of crashes so far
	paused      bool
	listeners   map[int]*listener
	packets     map[int]*packetConn
	conns       map[*conn]struct{}
	lastPort    int
}

// link is the state of one direction between two hosts.
type link struct {
	Link
	from, to *host
	sent     int64 // bytes of stream data
	seed     uint64
	cut      bool
	cutSince time.Time
	heals    uint64
	streams  uint64   // number of dials in this direction
	packets  uint64   // number of packets sent
	held     []packet // packets sent while the sender is paused
}

// New returns a network without hosts.
func New(cfg Config) *Net {
	if cfg.StreamBytes == 0 {
		cfg.StreamBytes = 64 << 10
	}
	if cfg.StallTimeout == 0 {
		cfg.StallTimeout = 15 * time.Second
	}
	if cfg.OnSend == nil {
		cfg.OnSend = func(string, string, []byte) {}
	}
	return &Net{cfg: cfg, hosts: make(map[string]*host), links: make(map[[2]string]*link)}
}

// Host returns the named host's access to the network, and creates the host if necessary. After a
// crash, it returns the host's next incarnation.
func (n *Net) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hostLocked(name)
	return &Host{n: n, h: h, incarnation: h.incarnation}
}

// hostLocked returns the named host, and creates it if necessary.
func (n *Net) hostLocked(name string) *host {
	h := n.hosts[name]
	if h == nil {
		h = &host{
			name:      name,
			listeners: make(map[int]*listener),
			packets:   make(map[int]*packetConn),
			conns:     make(map[*conn]struct{}),
			lastPort:  49151, // ephemeral ports start at 49152
		}
		n.hosts[name] = h
	}
	return h
}

// linkLocked returns the one-way link between two hosts, and creates the link and the hosts if
// necessary.
func (n *Net) linkLocked(from, to string) *link {
	l := n.links[[2]string{from, to}]
	if l == nil {
		l = &link{Link: n.cfg.Link, from: n.hostLocked(from), to: n.hostLocked(to)}
		l.seed = mix(mix(n.cfg.Seed, hashString(from)), hashString(to))
		n.links[[2]string{from, to}] = l
	}
	return l
}

// SetLink sets the parameters of the direction from one host to another.
func (n *Net) SetLink(from, to string, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).Link = l
}

// PacketsSent returns the number of packets that all hosts have sent, including lost packets.
func (n *Net) PacketsSent() (total uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		total += l.packets
	}
	return total
}

// BytesSent returns the amount of stream data that one host has sent to another.
func (n *Net) BytesSent(from, to string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.linkLocked(from, to).sent
}

// isBlocked reports whether the link is cut or its sender is paused.
func (l *link) isBlocked() bool { return l.cut || l.from.paused }

// arrivalTime returns the time at which data that is sent now arrives. The random number roll
// determines the jitter.
func (l *link) arrivalTime(now time.Time, roll uint64) time.Time {
	at := now.Add(l.Delay)
	if l.Jitter > 0 {
		at = at.Add(time.Duration(roll % uint64(l.Jitter)))
	}
	return at
}

// Addr is a network address of the form "host:port". It implements net.Addr.
type Addr string

// Network returns "mem".
func (Addr) Network() string { return "mem" }

// String returns the address itself.
func (a Addr) String() string { return string(a) }

// addrForPort returns the address of the given port on h.
func (h *host) addrForPort(port int) Addr { return Addr(net.JoinHostPort(h.name, strconv.Itoa(port))) }

func parseAddr(addr string) (name string, port int, err error) {
	name, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(text)
	if err != nil || port < 0 || port > 65535 {
		return "", 0, fmt.Errorf("address %s: bad port", addr)
	}
	return name, port, nil
}

// freePort returns the next ephemeral port for which inUse returns false.
func (h *host) freePort(inUse func(port int) bool) (int, error) {
	for range 65535 - 49151 {
		if h.lastPort++; h.lastPort > 65535 {
			h.lastPort = 49152
		}
		if !inUse(h.lastPort) {
			return h.lastPort, nil
		}
	}
	return 0, errors.New("no free port")
}

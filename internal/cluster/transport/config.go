package transport

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// Config says how a [Transport] works. Sizes are bytes. A zero field means the
// default given with it.
type Config struct {
	Network   Network         // TCP()
	Listen    string          // host:port, required; port 0 picks one that is free for TCP and UDP
	Advertise string          // the address told to peers; where Listen ended up
	Node      string          // this node's uuid, required, at most 255 bytes
	Cluster   string          // its cluster's uuid if it has one already, at most 255 bytes; see SetCluster
	Versions  VersionRange    // 1-1
	Handler   Handler         // answers StatusRefused to everything
	Open      func(Kind) bool // reports whether a kind is served without a common cluster; none is
	Logger    *slog.Logger    // discards

	// Duplicate, if set, is called with the address of another live process that has this node's
	// uuid. It runs on a connection's goroutine and must not block.
	Duplicate func(addr string)

	// Position is sent to the peer in each handshake. Heard receives a member's position before any
	// request is sent to that member or accepted from it. Neither may block, and both may be nil.
	Position func() Position
	Heard    func(member Peer, at Position)
	// Withhold, if set, is asked when a request is about to go onto its connection. The call fails with its error and
	// ErrBusy, and nothing is sent. It must not block.
	Withhold func(Request) error
	// Barrier, if not 0, is the kind that no abandoned request of its sender can come after: see barrier.go.
	Barrier Kind

	// Trust, if set, brings mutual TLS, above Network.
	Trust Trust
	// Farewell is the one kind that is served to a peer which Trust calls removed, so that the peer can learn it.
	Farewell Kind

	// MaxFrameBytes bounds the payload of one frame. 256 KiB; at least 4 KiB.
	MaxFrameBytes int64
	// MaxMessageBytes bounds a payload. For each connection it also bounds the sum of large
	// requests that wait to be sent, and the sum of messages that arrive in parts. 128 MiB; at most
	// 4 GiB.
	MaxMessageBytes int64
	// MaxQueuedBytes bounds the encoded frames that wait to be written on one connection. Beyond it
	// calls fail with ErrBusy, and no further request is read until answers have left. 8 MiB; at
	// least two frames.
	MaxQueuedBytes int64
	// MaxAnswerBytes bounds the answers that wait on one connection, also for requests that were read already. Beyond it an
	// optional answer becomes StatusBusy. No bound.
	MaxAnswerBytes int64
	// MaxInFlight bounds the unanswered calls to one address. 4096.
	MaxInFlight int
	// MaxInbound bounds the requests of one connection that the handler has not answered. Further
	// ones get StatusBusy. 4096.
	MaxInbound int
	// MaxConns bounds the accepted connections (gossip streams not counted), and likewise the
	// addresses called. Further ones are refused (ErrBusy). 1024.
	MaxConns int

	// DialTimeout bounds one attempt to connect, handshake included. 2 s.
	DialTimeout time.Duration
	// Heartbeat is how often a side that has nothing to send shows that it is alive. A connection
	// without a byte for four heartbeats is closed. 500 ms.
	Heartbeat time.Duration
	// BackoffMin and BackoffMax bound the pause between attempts to connect. It doubles each time,
	// and a random part of up to half is taken off. 50 ms, 5 s.
	BackoffMin, BackoffMax time.Duration
	// IdleTimeout is how long an address is remembered, and its connection kept,
	// without a call. 5 min.
	IdleTimeout time.Duration

	// Seed makes the jitter of the backoff repeatable. 0 draws one.
	Seed uint64
}

const (
	minFrameBytes   = 4 << 10
	maxNameBytes    = 255
	maxMessageBytes = 1<<32 - 1
)

// WithDefaults returns c with the default in each field that is zero.
func (c Config) WithDefaults() Config {
	if c.Position == nil {
		c.Position = func() Position { return Position{} }
	}
	if c.Heard == nil {
		c.Heard = func(Peer, Position) {}
	}
	if c.Open == nil {
		c.Open = func(Kind) bool { return false }
	}
	if c.Withhold == nil {
		c.Withhold = func(Request) error { return nil }
	}
	if c.Network == nil {
		c.Network = TCP()
	}
	if c.Handler == nil {
		c.Handler = func(_ Peer, _ Request, reply func(Response)) { reply(Response{Status: StatusRefused}) }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Versions == (VersionRange{}) {
		c.Versions = VersionRange{Min: 1, Max: Protocol}
	}
	c.MaxFrameBytes = cmp.Or(c.MaxFrameBytes, 256<<10)
	c.MaxMessageBytes = cmp.Or(c.MaxMessageBytes, 128<<20)
	c.MaxQueuedBytes = cmp.Or(c.MaxQueuedBytes, 8<<20)
	c.MaxInFlight = cmp.Or(c.MaxInFlight, 4096)
	c.MaxInbound = cmp.Or(c.MaxInbound, 4096)
	c.MaxConns = cmp.Or(c.MaxConns, 1024)
	c.DialTimeout = cmp.Or(c.DialTimeout, 2*time.Second)
	c.Heartbeat = cmp.Or(c.Heartbeat, 500*time.Millisecond)
	c.BackoffMin = cmp.Or(c.BackoffMin, 50*time.Millisecond)
	c.BackoffMax = cmp.Or(c.BackoffMax, 5*time.Second)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, 5*time.Minute)
	return c
}

// Validate reports all that is wrong with c, whose defaults are filled in.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("transport: "+format, args...))
		}
	}
	check(c.Listen != "", "the listen address is required")
	check(c.Node != "", "the node uuid is required")
	check(len(c.Node) <= maxNameBytes, "the node uuid has %d bytes, but the limit is %d", len(c.Node), maxNameBytes)
	check(len(c.Cluster) <= maxNameBytes, "the cluster uuid has %d bytes, but the limit is %d", len(c.Cluster), maxNameBytes)
	check(len(c.Advertise) <= maxNameBytes,
		"the advertised address has %d bytes, but the limit is %d", len(c.Advertise), maxNameBytes)
	check(c.Versions.Min <= c.Versions.Max, "invalid protocol versions %v", c.Versions)
	check(c.MaxFrameBytes >= minFrameBytes && c.MaxFrameBytes <= maxMessageBytes/2,
		"invalid frame size of %d bytes", c.MaxFrameBytes)
	check(c.MaxMessageBytes >= c.MaxFrameBytes && c.MaxMessageBytes <= maxMessageBytes,
		"invalid message size of %d bytes for frames of %d", c.MaxMessageBytes, c.MaxFrameBytes)
	check(c.MaxQueuedBytes >= 2*c.MaxFrameBytes,
		"invalid queue size of %d bytes for frames of %d", c.MaxQueuedBytes, c.MaxFrameBytes)
	check(c.MaxInFlight > 0, "invalid limit of %d calls in flight", c.MaxInFlight)
	check(c.MaxInbound > 0, "invalid limit of %d requests in flight", c.MaxInbound)
	check(c.MaxConns > 0, "invalid limit of %d connections", c.MaxConns)
	check(c.DialTimeout > 0, "invalid dial timeout %v", c.DialTimeout)
	check(c.Heartbeat > 0, "invalid heartbeat interval %v", c.Heartbeat)
	check(c.BackoffMin > 0 && c.BackoffMin <= c.BackoffMax, "invalid backoff range %v to %v", c.BackoffMin, c.BackoffMax)
	check(c.IdleTimeout > 0, "invalid idle timeout %v", c.IdleTimeout)
	return errors.Join(errs...)
}

// Protocol is the newest version of the protocol that this program speaks.
const Protocol = 1

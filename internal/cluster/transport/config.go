package transport

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

const backoffMin = 50 * time.Millisecond

// Config configures a [Transport]. Sizes are in bytes, and a zero field selects its default.
type Config struct {
	Network   Network         // the default is TCP()
	Listen    string          // host:port, required; port 0 picks a port that is free for TCP and UDP
	Advertise string          // the address that peers are told; the default is the listener's address
	Node      string          // this node's UUID, required, at most 255 bytes
	Cluster   string          // the cluster's UUID if known, at most 255 bytes; see SetCluster
	Versions  VersionRange    // the default is 1 to Protocol
	Handler   Handler         // the default responds with StatusRefused
	Open      func(Kind) bool // reports whether a kind is served across clusters; by default none is
	Logger    *slog.Logger    // nil discards the log

	// Position is sent to the peer in each handshake. OnPosition receives a member's position
	// before any request is sent to that member or accepted from it. Neither may block, and both
	// may be nil.
	Position   func() Position
	OnPosition func(member Peer, at Position)
	// OnReturn, if set, is called when this node has connected to a member again after a flap or a
	// restart. It must not block.
	OnReturn func(uuid string, absence Absence)
	// BeforeSend, if set, is called just before a request is queued on its connection. If it
	// returns an error, nothing is sent, and the call fails with that error and ErrBusy. It must
	// not block.
	BeforeSend func(Request) error
	// Barrier, if not 0, is the kind of request after which no abandoned request of the same sender
	// can reach the handler. See barrier.go.
	Barrier Kind

	// LongPoll reports whether the handler holds requests of a kind until it has news. Such a request does not
	// count as work in progress for [Transport.SinceLastActivity]. By default no kind is a long poll.
	LongPoll func(Kind) bool
	// Members returns the size of the cluster, or 0 if it is unknown. In a large cluster, idle connections send
	// fewer heartbeats: see heartbeat.go. It must not block, and may be nil.
	Members func() int
	// AfterLongPause is called when the result of [Transport.LatestLongPause] has changed. It must
	// not block, and may be nil.
	AfterLongPause func()
	// WallClock is the clock by which pauses are detected. The default is time.Now.
	WallClock func() time.Time

	// Trust, if set, enables mutual TLS on top of Network.
	Trust Trust
	// RemovedPeerKind is the only kind that is still served to a peer that Trust reports as
	// removed, so that the peer can learn of its removal.
	RemovedPeerKind Kind

	// MaxFrameBytes limits the payload of one frame. The default is 256 KiB, and the minimum is 4
	// KiB.
	MaxFrameBytes int64
	// MaxMessageBytes limits the payload of one message. For each connection, it also limits the
	// total size of queued large requests, and the total size of partially received messages. The
	// default is 128 MiB, and the maximum is 4 GiB.
	MaxMessageBytes int64
	// MaxQueuedBytes limits the encoded frames that wait to be written on one connection. At the
	// limit, calls fail with ErrBusy, and no more requests are read until responses have been sent.
	// The default is 8 MiB, and the minimum is two frames.
	MaxQueuedBytes int64
	// MaxResponseBytes limits the queued responses of one connection, including those for requests
	// that were already read. At the limit, an optional response is replaced by StatusBusy. By
	// default there is no limit.
	MaxResponseBytes int64
	// MaxInFlight limits the pending calls to one address. The default is 4096.
	MaxInFlight int
	// MaxInbound limits the requests of one connection to which the handler has not yet responded.
	// Further requests get StatusBusy. The default is 4096.
	MaxInbound int
	// MaxConns limits the accepted connections, excluding gossip streams, and separately the
	// addresses that this node calls. Further connections are closed, and calls to further
	// addresses fail with ErrBusy. The default is 1024.
	MaxConns int

	// DialTimeout limits each step of an attempt to connect: the query of the TLS mode, the
	// connection with its TLS handshake, and the hellos. The default is 2 s.
	DialTimeout time.Duration
	// Heartbeat is the interval at which an idle side sends heartbeats. A connection that receives
	// nothing for four intervals is closed. The default is 500 ms. See also Members.
	Heartbeat time.Duration
	// BackoffMax limits the delay between attempts to connect. The delay starts at backoffMin and
	// doubles after each failure, and jitter reduces it by up to half. The default is 5 s.
	BackoffMax time.Duration
	// IdleTimeout is how long an address and its connection are kept without any call. The default
	// is 5 min.
	IdleTimeout time.Duration
}

const (
	defaultFrameBytes = 256 << 10
	minFrameBytes     = 4 << 10
	maxNameBytes      = 255
	maxMessageBytes   = 1<<32 - 1
)

// WithDefaults returns a copy of c in which each unset optional field has its default.
func (c Config) WithDefaults() Config {
	if c.Position == nil {
		c.Position = func() Position { return Position{} }
	}
	if c.OnPosition == nil {
		c.OnPosition = func(Peer, Position) {}
	}
	if c.OnReturn == nil {
		c.OnReturn = func(string, Absence) {}
	}
	if c.Open == nil {
		c.Open = func(Kind) bool { return false }
	}
	if c.LongPoll == nil {
		c.LongPoll = func(Kind) bool { return false }
	}
	if c.Members == nil {
		c.Members = func() int { return 0 }
	}
	if c.AfterLongPause == nil {
		c.AfterLongPause = func() {}
	}
	if c.WallClock == nil {
		c.WallClock = time.Now
	}
	if c.BeforeSend == nil {
		c.BeforeSend = func(Request) error { return nil }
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
	c.MaxFrameBytes = cmp.Or(c.MaxFrameBytes, defaultFrameBytes)
	c.MaxMessageBytes = cmp.Or(c.MaxMessageBytes, 128<<20)
	c.MaxQueuedBytes = cmp.Or(c.MaxQueuedBytes, 8<<20)
	c.MaxInFlight = cmp.Or(c.MaxInFlight, 4096)
	c.MaxInbound = cmp.Or(c.MaxInbound, 4096)
	c.MaxConns = cmp.Or(c.MaxConns, 1024)
	c.DialTimeout = cmp.Or(c.DialTimeout, 2*time.Second)
	c.Heartbeat = cmp.Or(c.Heartbeat, 500*time.Millisecond)
	c.BackoffMax = cmp.Or(c.BackoffMax, 5*time.Second)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, 5*time.Minute)
	return c
}

// Validate returns an error that lists all invalid fields. Call WithDefaults first.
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
		"invalid message size of %d bytes for a frame size of %d bytes", c.MaxMessageBytes, c.MaxFrameBytes)
	check(c.MaxQueuedBytes >= 2*c.MaxFrameBytes,
		"invalid queue size of %d bytes for a frame size of %d bytes", c.MaxQueuedBytes, c.MaxFrameBytes)
	check(c.MaxInFlight > 0, "invalid limit of %d calls in flight", c.MaxInFlight)
	check(c.MaxInbound > 0, "invalid limit of %d requests in flight", c.MaxInbound)
	check(c.MaxConns > 0, "invalid limit of %d connections", c.MaxConns)
	check(c.DialTimeout > 0, "invalid dial timeout %v", c.DialTimeout)
	check(c.Heartbeat > 0, "invalid heartbeat interval %v", c.Heartbeat)
	check(backoffMin <= c.BackoffMax, "invalid backoff range %v to %v", backoffMin, c.BackoffMax)
	check(c.IdleTimeout > 0, "invalid idle timeout %v", c.IdleTimeout)
	return errors.Join(errs...)
}

// Protocol is the newest protocol version that this binary supports. Version 2 has the
// same frames as version 1, which only cluster.PreviousRelease and older releases need. The next
// release can therefore refuse those in the handshake.
const Protocol = 2

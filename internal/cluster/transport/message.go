package transport

import (
	"errors"
	"fmt"
	"time"
)

// Kind says what a request asks for. Its meaning is the handler's affair. The transport only serves
// the kinds that [Config.Open] accepts to any peer.
type Kind uint8

// Status is the outcome of a request that was answered.
type Status uint8

// The statuses below [StatusHandler] have the same meaning for every handler. Those from
// StatusHandler on are free for handlers.
const (
	StatusOK       Status = 0
	StatusError    Status = 1 // the handler failed; the payload may say why
	StatusBusy     Status = 2 // too many requests in flight at the peer; not carried out
	StatusRefused  Status = 3 // no common cluster and the kind is not open; not carried out
	StatusTooLarge Status = 4 // carried out, but the answer is larger than a message may be

	StatusHandler Status = 16
)

// Request is one question to a peer.
type Request struct {
	Kind Kind
	// Ring is the version of the sender's ring document.
	Ring uint64
	// Budget is the time that is left for the request. The peer gets it in milliseconds, rounded
	// up, and at most 49 days. A call with a budget of zero or less fails with ErrTimeout and sends
	// nothing.
	Budget time.Duration
	// Node, if not empty, is the uuid of the node that the caller means. If another node answers at
	// that address, the call fails with ErrWrongNode and the request is not sent: after an address
	// has changed hands, one node must not count as two replicas. The field is not sent, so a
	// handler finds it empty.
	Node string
	// Payload must not be changed after it was given to Call, not even when the call has ended: a
	// connection may still be writing it. A handler owns the payload that it receives.
	Payload []byte
}

// Response is a peer's answer.
type Response struct {
	Status Status
	// Ring is the version of the answering node's ring document.
	Ring uint64
	// Payload must not be changed after it was given to reply. The caller who gets the answer owns
	// its payload.
	Payload []byte
	// Optional says that the request has changed nothing, so StatusBusy may go instead: see Config.MaxAnswerBytes. It is not sent.
	Optional bool
}

// Peer is the other side of a connection, as it described itself in the
// handshake.
type Peer struct {
	Node    string // uuid
	Cluster string // uuid; empty if it has none yet
	Addr    string // where other nodes reach it
	Member  bool   // both sides named the same cluster, and not the empty one
	Version uint16 // the protocol version in use on this connection
}

// Handler serves requests. It runs on the goroutine that reads the connection and must not block;
// work that waits belongs on another goroutine. The handler, or something that it started, calls
// reply exactly once, from any goroutine; reply does not wait. Until then the request counts
// against [Config.MaxInbound]. A reply is dropped if its connection has gone.
type Handler func(from Peer, req Request, reply func(Response))

// The errors of a call. Match them with errors.Is; most come wrapped with the
// address and the cause.
var (
	// ErrTimeout means that no answer came within the budget. The request may have been carried
	// out, or may be later.
	ErrTimeout = errors.New("transport: timed out waiting for a response")
	// ErrUnreachable means that there is no connection to the peer, or that it broke before the
	// answer came. In the second case the request may have been carried out.
	ErrUnreachable = errors.New("transport: peer unreachable")
	// ErrNotPeer accompanies ErrUnreachable if the address accepted the connection, but neither completed nor refused the
	// handshake. Nothing was sent.
	ErrNotPeer = errors.New("the address accepts connections but does not respond as a peer")
	// ErrBusy means that too many calls are in flight, or too many bytes wait to be written.
	// Nothing was sent.
	ErrBusy = errors.New("transport: too many requests to the peer")
	// ErrTooLarge means that the payload is over the message limit of this node or of the peer.
	// Nothing was sent.
	ErrTooLarge = errors.New("transport: message too large")
	// ErrWrongCluster means that this node and the peer have no common cluster, and the kind is not
	// open. Nothing was sent.
	ErrWrongCluster = errors.New("transport: the peer is not in the same cluster")
	// ErrWrongNode means that another node than Request.Node answers at the address. Nothing was
	// sent.
	ErrWrongNode = errors.New("transport: a different node is listening at the address")
	// ErrVersion means that there is no common protocol version; the text names both ranges.
	// Nothing was sent.
	ErrVersion = errors.New("transport: no common protocol version")
	// ErrSelf means that the address leads back to this Transport. Nothing was sent.
	ErrSelf = errors.New("transport: the address belongs to this node itself")
	// ErrDuplicateNode means that another live process has this node's uuid, as happens when a data
	// directory is copied. Nothing was sent.
	ErrDuplicateNode = errors.New("transport: another process has this node's uuid")
	// ErrClosed means that the Transport was closed. A request that was made before may have been
	// carried out.
	ErrClosed = errors.New("transport: closed")
)

// VersionRange is a range of protocol versions, both ends included.
type VersionRange struct{ Min, Max uint16 }

func (v VersionRange) String() string { return fmt.Sprintf("%d-%d", v.Min, v.Max) }

// common returns the highest version in both ranges, or false.
func (v VersionRange) common(w VersionRange) (uint16, bool) {
	hi := min(v.Max, w.Max)
	return hi, hi >= max(v.Min, w.Min)
}

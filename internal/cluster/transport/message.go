package transport

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

// Kind is the type of a request. The transport does not interpret it, except that only the kinds
// that [Config.Open] accepts are served to peers outside the cluster.
type Kind uint8

// Status is the status code of a response.
type Status uint8

// The statuses below [StatusHandler] have the same meaning for every handler. Handlers may define
// their own statuses from StatusHandler upwards.
const (
	StatusOK       Status = 0
	StatusError    Status = 1 // the handler failed; the payload may say why
	StatusBusy     Status = 2 // not executed: the peer has too many requests in flight
	StatusRefused  Status = 3 // not executed: the clusters differ and the kind is not open
	StatusTooLarge Status = 4 // executed, but the response exceeds the message size limit

	StatusHandler Status = 16
)

// Request is a request to a peer.
type Request struct {
	Kind Kind
	// Ring is the version of the sender's ring document.
	Ring uint64
	// Timeout is the time that is left for the request. The peer receives it rounded up to
	// milliseconds and limited to 49 days. If it is not positive, the call fails with ErrTimeout
	// and sends nothing.
	Timeout time.Duration
	// Node, if not empty, is the UUID of the intended recipient. If another node listens at the
	// address, the call fails with ErrWrongNode and sends nothing. This prevents one node from
	// counting as two replicas after an address was reassigned. The field is not transmitted, so a
	// handler sees it empty.
	Node string
	// Payload must not be modified after it was passed to Call, even after the call has finished,
	// because a connection may still be writing it. A handler owns the payload that it receives.
	Payload []byte
	// Tail holds further pieces of the payload, so that the sender need not copy large values into
	// one buffer. Like Payload, the pieces must not be modified. The receiver gets all bytes in
	// Payload.
	Tail [][]byte
}

// Size returns the length of the request's payload, including its tail.
func (r *Request) Size() int64 { return int64(len(r.Payload)) + totalLen(r.Tail) }

// Response is a peer's response to a Request.
type Response struct {
	Status Status
	// Ring is the version of the responding node's ring document.
	Ring uint64
	// Payload must not be modified after it was passed to reply. The caller owns the payload that
	// it receives.
	Payload []byte
	// Tail holds further pieces of the payload, as in a Request.
	Tail [][]byte
	// Optional means that the request had no side effects, so the transport may send StatusBusy
	// instead (see Config.MaxResponseBytes). The field is not transmitted.
	Optional bool
}

// Size returns the length of the response's payload, including its tail.
func (r *Response) Size() int64 { return int64(len(r.Payload)) + totalLen(r.Tail) }

// Join returns a payload and its tail as the receiver gets them. It copies them only if there is a
// tail.
func Join(payload []byte, tail [][]byte) []byte {
	if len(tail) == 0 {
		return payload
	}
	return bytes.Join(allPieces(payload, tail), nil)
}

// allPieces returns a new list with a payload and the pieces of its tail.
func allPieces(payload []byte, tail [][]byte) [][]byte {
	return append(append(make([][]byte, 0, 1+len(tail)), payload), tail...)
}

func totalLen(pieces [][]byte) (n int64) {
	for _, p := range pieces {
		n += int64(len(p))
	}
	return n
}

// Peer is the other side of a connection, as it described itself in the
// handshake.
type Peer struct {
	Node    string // the node's UUID
	Cluster string // the cluster's UUID, or empty if the node has none yet
	Addr    string // the advertised address
	Member  bool   // both sides belong to the same cluster
	Version uint16 // the protocol version in use on this connection
}

// Handler serves requests. It runs on the goroutine that reads the connection, so it must move any
// blocking work to another goroutine.
//
// reply must be called exactly once. It may be called from any goroutine, and does not block. Until
// then, the request counts against [Config.MaxInbound]. The response is dropped if the connection
// has closed.
type Handler func(from Peer, req Request, reply func(Response))

// A call fails with one of these errors. Match them with errors.Is, because most are wrapped with
// the address and the cause.
var (
	// ErrTimeout means that no response arrived in time. The request may have been executed, or may
	// still be executed later.
	ErrTimeout = errors.New("transport: timed out waiting for a response")
	// ErrUnreachable means that there is no connection to the peer, or that the connection broke
	// before the response arrived. In the second case, the request may have been executed.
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
	// ErrWrongNode means that the node at the address is not Request.Node. Nothing was sent.
	ErrWrongNode = errors.New("transport: a different node is listening at the address")
	// ErrVersion means that there is no common protocol version; the text names both ranges.
	// Nothing was sent.
	ErrVersion = errors.New("transport: no common protocol version")
	// ErrSelf means that the address leads back to this Transport. Nothing was sent.
	ErrSelf = errors.New("transport: the address belongs to this node itself")
	// ErrDuplicateNode means that another live process has this node's uuid, as happens when a data
	// directory is copied. Nothing was sent.
	ErrDuplicateNode = errors.New("transport: another process has this node's uuid")
	// ErrClosed means that the Transport was closed. A request that was already sent may have been
	// executed.
	ErrClosed = errors.New("transport: closed")
)

// VersionRange is an inclusive range of protocol versions.
type VersionRange struct{ Min, Max uint16 }

func (v VersionRange) String() string { return fmt.Sprintf("%d-%d", v.Min, v.Max) }

// highestCommon returns the highest version that is in both ranges, or false if there is none.
func (v VersionRange) highestCommon(w VersionRange) (uint16, bool) {
	hi := min(v.Max, w.Max)
	return hi, hi >= max(v.Min, w.Min)
}

// noRoomText is the payload of a StatusBusy that replaces an optional response. It is part of the protocol.
const noRoomText = "no room for the response"

// HadNoRoom reports whether the peer has dropped an optional response, because earlier responses were still being sent.
func (r Response) HadNoRoom() bool { return r.Status == StatusBusy && string(r.Payload) == noRoomText }

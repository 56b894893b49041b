package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"
)

// The first bytes of a TCP connection, its magic, select the protocol.
const (
	callMagic   = "CWR1"
	gossipMagic = "CWG1"
	packetMagic = "CWP1" // only inside TLS
	magicBytes  = 4
)

// maxHelloBytes limits the body of a hello. It leaves space for fields that later versions may add.
const maxHelloBytes = 4 << 10

// hello is the handshake message that each side sends first:
//
//	magic "CWR1", length of the body u16, CRC-32C of the body u32, and the body:
//	minimum and maximum version u16; incarnation u64; largest frame u32; largest message u32;
//	node, cluster and address, each a length u8 followed by the bytes;
//	the fields of [Position], each a u64, omitted if all are 0 and nothing follows;
//	the factor for the heartbeats of an idle connection u8, omitted if it is 0
//
// The receiver ignores further bytes, so that a later version can add fields although no common
// version is known yet.
//
// The caller sends its hello first. The peer always responds with its own hello, even if it then
// refuses the connection. Both sides pass the two hellos to negotiatePeer, and so reach the same
// result.
type hello struct {
	versions    VersionRange
	incarnation uint64 // random for each Transport, to distinguish processes with the same UUID
	maxFrame    uint32
	maxMessage  uint32
	node        string
	cluster     string
	addr        string
	position    Position
	idleTicks   uint8 // see heartbeat.go
}

// Position tells a peer how current a node's data and metadata are. The transport only carries it.
type Position struct {
	ReapEpoch   uint64
	RingVersion uint64
	Properties  uint64 // a digest of the bucket properties
}

// wireFields returns pointers to the fields in the order of the wire format.
func (p *Position) wireFields() []*uint64 {
	return []*uint64{&p.ReapEpoch, &p.RingVersion, &p.Properties}
}

// appendTo appends the encoded hello, including the magic, to dst.
func (h hello) appendTo(dst []byte) []byte {
	dst = append(dst, callMagic...)
	start := len(dst)
	dst = append(dst, make([]byte, 6)...)
	dst = binary.BigEndian.AppendUint16(dst, h.versions.Min)
	dst = binary.BigEndian.AppendUint16(dst, h.versions.Max)
	dst = binary.BigEndian.AppendUint64(dst, h.incarnation)
	dst = binary.BigEndian.AppendUint32(dst, h.maxFrame)
	dst = binary.BigEndian.AppendUint32(dst, h.maxMessage)
	for _, s := range []string{h.node, h.cluster, h.addr} {
		dst = append(dst, byte(len(s)))
		dst = append(dst, s...)
	}
	if h.position != (Position{}) || h.idleTicks != 0 {
		for _, field := range h.position.wireFields() {
			dst = binary.BigEndian.AppendUint64(dst, *field)
		}
	}
	if h.idleTicks != 0 {
		dst = append(dst, h.idleTicks)
	}
	body := dst[start+6:]
	binary.BigEndian.PutUint16(dst[start:], uint16(len(body)))
	binary.BigEndian.PutUint32(dst[start+2:], crc32.Checksum(body, castagnoli))
	return dst
}

// readHello reads a hello whose magic has already been read.
func readHello(r io.Reader) (hello, error) {
	var fixed [6]byte
	if _, err := io.ReadFull(r, fixed[:]); err != nil {
		return hello{}, err
	}
	size := int(binary.BigEndian.Uint16(fixed[:]))
	if size > maxHelloBytes {
		return hello{}, malformedError("the handshake message has %d bytes, but the limit is %d", size, maxHelloBytes)
	}
	// The peer is still unidentified, so this allocation is limited to 4 KiB.
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, err
	}
	if got, want := crc32.Checksum(body, castagnoli), binary.BigEndian.Uint32(fixed[2:]); got != want {
		return hello{}, malformedError("handshake checksum mismatch: expected %08x, computed %08x", want, got)
	}
	return decodeHello(body)
}

func decodeHello(b []byte) (hello, error) {
	const numbers = 2 + 2 + 8 + 4 + 4
	if len(b) < numbers {
		return hello{}, malformedError("handshake message of only %d bytes", len(b))
	}
	h := hello{
		versions:    VersionRange{Min: binary.BigEndian.Uint16(b), Max: binary.BigEndian.Uint16(b[2:])},
		incarnation: binary.BigEndian.Uint64(b[4:]),
		maxFrame:    binary.BigEndian.Uint32(b[12:]),
		maxMessage:  binary.BigEndian.Uint32(b[16:]),
	}
	b = b[numbers:]
	for _, s := range []*string{&h.node, &h.cluster, &h.addr} {
		if len(b) == 0 || len(b)-1 < int(b[0]) {
			return hello{}, malformedError("truncated handshake message")
		}
		end := 1 + int(b[0])
		*s, b = string(b[1:end]), b[end:]
	}
	if positionBytes := 8 * len(h.position.wireFields()); len(b) > positionBytes {
		h.idleTicks = b[positionBytes]
	}
	for _, field := range h.position.wireFields() {
		if len(b) >= 8 {
			*field, b = binary.BigEndian.Uint64(b), b[8:]
		}
	}
	switch {
	case h.node == "":
		return hello{}, malformedError("handshake message without a node uuid")
	case h.versions.Min > h.versions.Max:
		return hello{}, malformedError("handshake message with invalid protocol versions %v", h.versions)
	case h.maxFrame < minFrameBytes || h.maxMessage < h.maxFrame:
		return hello{}, malformedError("handshake message with invalid limits: frames of %d bytes and messages of %d", h.maxFrame, h.maxMessage)
	}
	return h, nil
}

// handshake is the result of a successful handshake on a connection.
type handshake struct {
	conn       net.Conn
	own, other hello // the hellos of this node and of the peer
	peer       Peer
	session    *session
}

// negotiatePeer checks the hellos of both sides, chooses the protocol version, and returns the
// peer's description. It fails if the peer has this node's UUID or no common version. addr is used
// only in errors.
func negotiatePeer(own, other hello, addr string) (Peer, error) {
	version, ok := own.versions.highestCommon(other.versions)
	switch {
	case other.node == own.node && other.incarnation == own.incarnation:
		// The address leads back to this process.
		return Peer{}, fmt.Errorf("%w: %s", ErrSelf, addr)
	case other.node == own.node:
		return Peer{}, fmt.Errorf("%w: %s at %s", ErrDuplicateNode, own.node, addr)
	case !ok:
		return Peer{}, fmt.Errorf("%w: this node supports %v, and %s supports %v",
			ErrVersion, own.versions, addr, other.versions)
	}
	return Peer{
		Node:    other.node,
		Cluster: other.cluster,
		Addr:    other.addr,
		Member:  own.cluster != "" && own.cluster == other.cluster,
		Version: version,
	}, nil
}

// exchangeHellos sends this node's hello on an outgoing connection, and reads the peer's hello
// before the deadline of ctx. On success, the connection has no deadline.
func exchangeHellos(ctx context.Context, nc net.Conn, own hello) (hello, error) {
	deadline, _ := ctx.Deadline()
	if err := nc.SetDeadline(deadline); err != nil {
		return hello{}, err
	}
	if _, err := nc.Write(own.appendTo(nil)); err != nil {
		return hello{}, err
	}
	var magic [magicBytes]byte
	if _, err := io.ReadFull(nc, magic[:]); err != nil {
		return hello{}, err
	}
	if string(magic[:]) != callMagic {
		return hello{}, malformedError("the peer's response starts with the unexpected bytes %q", magic[:])
	}
	other, err := readHello(nc)
	if err != nil {
		return hello{}, err
	}
	return other, nc.SetDeadline(time.Time{})
}

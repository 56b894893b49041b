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

// The first bytes of a TCP connection say what it is for.
const (
	callMagic   = "CWR1"
	gossipMagic = "CWG1"
	packetMagic = "CWP1" // only inside TLS
	magicBytes  = 4
)

// maxHelloBytes bounds the body of a hello. It leaves room for fields that later versions add.
const maxHelloBytes = 4 << 10

// hello is the first message of each side:
//
//	magic "CWR1", length u16 of the body, CRC-32C u32 of the body, body:
//	versions min u16, max u16; run u64; largest frame u32; largest message u32;
//	node, cluster, address: each a length u8 and as many bytes;
//	the fields of [Position], each a u64, left out if all are 0
//
// Bytes after these are ignored. Both sides send a hello before they know a common version, so a
// later version may add fields.
//
//	caller                          peer
//	connects
//	hello                    ->
//	                         <-     hello, even if the peer then refuses
//	both compare the two hellos (agree), and come to the same result
//	requests                 ->
//	                         <-     answers
type hello struct {
	versions   VersionRange
	run        uint64 // random for each Transport: distinguishes two processes with one uuid
	maxFrame   uint32
	maxMessage uint32
	node       string
	cluster    string
	addr       string
	position   Position
}

// Position tells a peer how current a node's data and metadata are. The transport only carries it.
// A field is 0 if the node runs a version that does not send it.
type Position struct {
	ReapNumber  uint64
	RingVersion uint64
	Properties  uint64 // a digest of the bucket properties
}

// fields returns the fields in the order of the wire format.
func (p *Position) fields() []*uint64 { return []*uint64{&p.ReapNumber, &p.RingVersion, &p.Properties} }

// append appends the hello, magic included, to dst.
func (h hello) append(dst []byte) []byte {
	dst = append(dst, callMagic...)
	start := len(dst)
	dst = append(dst, make([]byte, 6)...)
	dst = binary.BigEndian.AppendUint16(dst, h.versions.Min)
	dst = binary.BigEndian.AppendUint16(dst, h.versions.Max)
	dst = binary.BigEndian.AppendUint64(dst, h.run)
	dst = binary.BigEndian.AppendUint32(dst, h.maxFrame)
	dst = binary.BigEndian.AppendUint32(dst, h.maxMessage)
	for _, s := range []string{h.node, h.cluster, h.addr} {
		dst = append(dst, byte(len(s)))
		dst = append(dst, s...)
	}
	if h.position != (Position{}) {
		for _, field := range h.position.fields() {
			dst = binary.BigEndian.AppendUint64(dst, *field)
		}
	}
	body := dst[start+6:]
	binary.BigEndian.PutUint16(dst[start:], uint16(len(body)))
	binary.BigEndian.PutUint32(dst[start+2:], crc32.Checksum(body, castagnoli))
	return dst
}

// readHello reads a hello that follows the magic.
func readHello(r io.Reader) (hello, error) {
	var fixed [6]byte
	if _, err := io.ReadFull(r, fixed[:]); err != nil {
		return hello{}, err
	}
	size := int(binary.BigEndian.Uint16(fixed[:]))
	if size > maxHelloBytes {
		return hello{}, malformed("the handshake message has %d bytes, but the limit is %d", size, maxHelloBytes)
	}
	// At most 4 KiB, for somebody who has not said yet who he is.
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, err
	}
	if got, want := crc32.Checksum(body, castagnoli), binary.BigEndian.Uint32(fixed[2:]); got != want {
		return hello{}, malformed("handshake checksum mismatch: expected %08x, computed %08x", want, got)
	}
	return decodeHello(body)
}

func decodeHello(b []byte) (hello, error) {
	const numbers = 2 + 2 + 8 + 4 + 4
	if len(b) < numbers {
		return hello{}, malformed("handshake message of only %d bytes", len(b))
	}
	h := hello{
		versions:   VersionRange{Min: binary.BigEndian.Uint16(b), Max: binary.BigEndian.Uint16(b[2:])},
		run:        binary.BigEndian.Uint64(b[4:]),
		maxFrame:   binary.BigEndian.Uint32(b[12:]),
		maxMessage: binary.BigEndian.Uint32(b[16:]),
	}
	b = b[numbers:]
	for _, s := range []*string{&h.node, &h.cluster, &h.addr} {
		if len(b) == 0 || len(b)-1 < int(b[0]) {
			return hello{}, malformed("truncated handshake message")
		}
		end := 1 + int(b[0])
		*s, b = string(b[1:end]), b[end:]
	}
	for _, field := range h.position.fields() {
		if len(b) >= 8 {
			*field, b = binary.BigEndian.Uint64(b), b[8:]
		}
	}
	switch {
	case h.node == "":
		return hello{}, malformed("handshake message without a node uuid")
	case h.versions.Min > h.versions.Max:
		return hello{}, malformed("handshake message with invalid protocol versions %v", h.versions)
	case h.maxFrame < minFrameBytes || h.maxMessage < h.maxFrame:
		return hello{}, malformed("handshake message with invalid limits: frames of %d bytes and messages of %d", h.maxFrame, h.maxMessage)
	}
	return h, nil
}

// handshake is the result of a successful handshake on a connection.
type handshake struct {
	conn       net.Conn
	own, other hello // what each side said
	peer       Peer
	session    *session
}

// agree decides whether a connection can be used, given the hellos of both sides, and returns the
// peer. addr is for the error's text.
func agree(own, other hello, addr string) (Peer, error) {
	version, ok := own.versions.common(other.versions)
	switch {
	case other.node == own.node && other.run == own.run:
		// Both sides are one process: the address leads back here.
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

// shakeHands exchanges hellos on a connection that this side opened, until ctx
// ends, and leaves it without a deadline.
func shakeHands(ctx context.Context, nc net.Conn, own hello) (hello, error) {
	deadline, _ := ctx.Deadline()
	if err := nc.SetDeadline(deadline); err != nil {
		return hello{}, err
	}
	if _, err := nc.Write(own.append(nil)); err != nil {
		return hello{}, err
	}
	var magic [magicBytes]byte
	if _, err := io.ReadFull(nc, magic[:]); err != nil {
		return hello{}, err
	}
	if string(magic[:]) != callMagic {
		return hello{}, malformed("the peer's response starts with the unexpected bytes %q", magic[:])
	}
	other, err := readHello(nc)
	if err != nil {
		return hello{}, err
	}
	return other, nc.SetDeadline(time.Time{})
}

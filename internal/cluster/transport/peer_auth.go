package transport

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// authMessage is the first message inside TLS, which error texts call the introduction. It is
// encoded as a 16-bit length followed by JSON. Certificates are checked at this stage instead of in
// the TLS handshake, because a TLS alert cannot say which name or date is wrong.
//
//  1. The TLS handshake proves that each side has the private key of its certificate.
//  2. The caller sends its authMessage, and the peer checks the caller.
//  3. The peer sends its authMessage, which may contain a refusal, and the caller checks the peer.
//  4. The caller sends a second authMessage, which may contain a refusal.
//  5. A magic follows, as on an unencrypted connection.
type authMessage struct {
	Node    string    `json:"node,omitempty"`
	Addr    string    `json:"addr,omitempty"`
	Clock   time.Time `json:"clock,omitzero"`
	Refusal *Refusal  `json:"refusal,omitempty"`
}

// newAuthMessage returns an authMessage with this node's UUID, advertised address and current time.
func (t *Transport) newAuthMessage() authMessage {
	return authMessage{Node: t.cfg.Node, Addr: t.cfg.Advertise, Clock: time.Now()}
}

func (in authMessage) writeTo(w io.Writer) error {
	body, err := json.Marshal(in)
	if err == nil {
		_, err = w.Write(appendBlock(nil, body))
	}
	return err
}

func (in *authMessage) readFrom(r io.Reader) error {
	body, err := readBlock(r, maxHelloBytes)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, in); err != nil {
		return malformedError("introduction: %v", err)
	}
	// The UUID is required, because without it only the certificate would be checked.
	if in.Node == "" && !in.Refusal.isFatal() || len(in.Node) > maxNameBytes {
		return malformedError("the peer's introduction has no node uuid")
	}
	return nil
}

// isFatal reports whether a refusal closes the connection. A removed node stays connected, so that
// it can learn of its removal. r may be nil.
func (r *Refusal) isFatal() bool { return r != nil && r.Reason != ReasonRemoved }

// authenticateAsClient runs the caller's side of the protocol that authMessage describes. It
// returns an error if this node refuses the peer, or if the peer's refusal is fatal. It records any
// refusal, and clears the address's earlier refusals if there is none.
func (s *session) authenticateAsClient(c *tlsConn) error {
	own := s.t.newAuthMessage()
	if err := own.writeTo(c); err != nil {
		return err
	}
	if err := s.other.readFrom(c); err != nil {
		return err
	}
	byPeer := s.reportPeerRefusal(s.other.Refusal)
	if own.Refusal = s.verifyNewPeer(c); own.Refusal != nil {
		return cmp.Or(s.reportRefusal(own.Refusal), own.writeTo(c))
	}
	if s.other.Refusal.isFatal() {
		return cmp.Or(byPeer, own.writeTo(c))
	}
	if s.other.Refusal == nil {
		s.t.refusals.clearPeer(s.remoteAddr)
	}
	return own.writeTo(c)
}

// acceptTLS runs the TLS handshake and the accepting side of the protocol that authMessage
// describes, and returns the decrypted connection. It fails if either node refuses the other,
// except that a removed peer stays connected. read holds the bytes that were already read from nc.
func (s *session) acceptTLS(nc net.Conn, read []byte) (net.Conn, error) {
	c := s.t.newTLSConn(tls.Server, nc, read)
	if err := c.Handshake(); err != nil {
		return nil, s.handshakeFailed(err)
	}
	// Check the certificate even if the read fails, because a program that is not a node sends no
	// authMessage.
	readErr := s.other.readFrom(c)
	if readErr == nil && s.other.Refusal != nil {
		readErr = malformedError("the peer's first authentication message must not contain a refusal")
	}
	own := s.t.newAuthMessage()
	var refused error
	if own.Refusal = s.verifyNewPeer(c); own.Refusal != nil {
		refused = s.reportRefusal(own.Refusal)
	}
	if own.Refusal.isFatal() {
		own.Node, own.Addr = "", ""
	}
	if err := cmp.Or(readErr, own.writeTo(c)); err != nil {
		return nil, cmp.Or(refused, err)
	}
	var last authMessage
	err := last.readFrom(c)
	if err = cmp.Or(err, s.reportPeerRefusal(last.Refusal)); err != nil || own.Refusal.isFatal() {
		return nil, cmp.Or(refused, err)
	}
	return c, nil
}

// verifyNewPeer checks the peer's certificate after the TLS handshake, and stores the result in the
// session. A refusal mentions any large clock skew, which may be its cause.
func (s *session) verifyNewPeer(c *tlsConn) *Refusal {
	s.tls, s.chain = true, c.ConnectionState().PeerCertificates
	r := s.checkPeer()
	if skew := time.Since(s.other.Clock).Abs(); r != nil && !s.other.Clock.IsZero() && skew > time.Minute {
		r = &Refusal{r.Reason, fmt.Sprintf("%s; the clocks of the two nodes are %v apart", r.Text, skew.Round(time.Minute))}
	}
	s.refusal.Store(r)
	return r
}

// reportPeerRefusal records that the peer has refused this node, and returns the refusal as an
// error. It returns nil if r is nil.
func (s *session) reportPeerRefusal(r *Refusal) error {
	if r == nil {
		return nil
	}
	return s.reportRefusal(&Refusal{ReasonByPeer, r.Text})
}

// handshakeFailed records a failed TLS handshake as a refusal and returns the refusal. It returns a
// network error unchanged.
func (s *session) handshakeFailed(err error) error {
	op, broken := errors.AsType[*net.OpError](err)
	if broken && (op.Op == "read" || op.Op == "write") || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	return s.reportRefusal(&Refusal{ReasonHandshake, "the handshake failed (nodes require TLS 1.3): " + err.Error()})
}

// appendBlock appends body to dst with a 16-bit length prefix.
func appendBlock(dst, body []byte) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(body))), body...)
}

// readBlock reads a block that appendBlock has encoded. It rejects a block of more than limit
// bytes.
func readBlock(r io.Reader, limit int) ([]byte, error) {
	var length [2]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint16(length[:]))
	if size > limit {
		return nil, malformedError("the message has %d bytes, but the limit is %d; check that the address is a peer port", size, limit)
	}
	body := make([]byte, size)
	_, err := io.ReadFull(r, body)
	return body, err
}

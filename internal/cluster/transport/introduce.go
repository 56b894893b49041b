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

// introduction is the first message inside TLS: a length u16, and as many bytes of JSON. Certificates are judged here and not
// in the TLS handshake, whose alerts cannot say which name or date is wrong.
//
//	caller                          peer
//	TLS handshake            <->    proves that each has the key of its certificate
//	introduction             ->     checks the caller
//	checks the peer          <-     introduction, or a refusal
//	a refusal, or none       ->
//	a magic, and all that follows it on a plain connection
type introduction struct {
	Node    string    `json:"node,omitempty"`
	Addr    string    `json:"addr,omitempty"`
	Clock   time.Time `json:"clock,omitzero"`
	Refusal *Refusal  `json:"refusal,omitempty"`
}

func (t *Transport) introduction() introduction {
	return introduction{Node: t.cfg.Node, Addr: t.cfg.Advertise, Clock: time.Now()}
}

func (in introduction) write(w io.Writer) error {
	body, err := json.Marshal(in)
	if err == nil {
		_, err = w.Write(appendBlock(nil, body))
	}
	return err
}

func (in *introduction) read(r io.Reader) error {
	body, err := readBlock(r, maxHelloBytes)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, in); err != nil {
		return malformed("introduction: %v", err)
	}
	// Without a node only the certificate is checked.
	if in.Node == "" && !in.Refusal.final() || len(in.Node) > maxNameBytes {
		return malformed("the peer's introduction has no node uuid")
	}
	return nil
}

// final reports whether r, which may be nil, ends the connection of a caller.
func (r *Refusal) final() bool { return r != nil && r.Reason != ReasonRemoved }

// introduce is the caller's part.
func (s *session) introduce(c *tlsConn) error {
	own := s.t.introduction()
	if err := own.write(c); err != nil {
		return err
	}
	if err := s.other.read(c); err != nil {
		return err
	}
	byPeer := s.hear(s.other.Refusal)
	if own.Refusal = s.judge(c); own.Refusal != nil {
		return cmp.Or(s.report(own.Refusal), own.write(c))
	}
	if s.other.Refusal.final() {
		return cmp.Or(byPeer, own.write(c))
	}
	if s.other.Refusal == nil {
		s.t.refusals.resolve(s.where)
	}
	return own.write(c)
}

// acceptTLS is the peer's part. read is what was read from nc already.
func (s *session) acceptTLS(nc net.Conn, read []byte) (net.Conn, error) {
	c := s.t.newTLSConn(tls.Server, nc, read)
	if err := c.Handshake(); err != nil {
		return nil, s.handshakeFailed(err)
	}
	// The certificate is judged also if nothing follows: a program that is no node sends no introduction.
	unread := s.other.read(c)
	if unread == nil && s.other.Refusal != nil {
		unread = malformed("the peer's introduction begins with a refusal")
	}
	own := s.t.introduction()
	var refused error
	if own.Refusal = s.judge(c); own.Refusal != nil {
		refused = s.report(own.Refusal)
	}
	if own.Refusal.final() {
		own.Node, own.Addr = "", ""
	}
	if err := cmp.Or(unread, own.write(c)); err != nil {
		return nil, cmp.Or(refused, err)
	}
	var last introduction
	err := last.read(c)
	if err = cmp.Or(err, s.hear(last.Refusal)); err != nil || own.Refusal.final() {
		return nil, cmp.Or(refused, err)
	}
	return c, nil
}

// judge checks the peer's certificate for the first time.
func (s *session) judge(c *tlsConn) *Refusal {
	s.tls, s.chain = true, c.ConnectionState().PeerCertificates
	r := s.check()
	if apart := time.Since(s.other.Clock).Abs(); r != nil && !s.other.Clock.IsZero() && apart > time.Minute {
		r = &Refusal{r.Reason, fmt.Sprintf("%s; the clocks of the two nodes are %v apart", r.Text, apart.Round(time.Minute))}
	}
	s.refusal.Store(r)
	return r
}

// hear reports the peer's refusal of this node, if there is one.
func (s *session) hear(r *Refusal) error {
	if r == nil {
		return nil
	}
	return s.report(&Refusal{ReasonByPeer, r.Text})
}

// handshakeFailed makes a refusal of err, unless the network has failed.
func (s *session) handshakeFailed(err error) error {
	op, broken := errors.AsType[*net.OpError](err)
	if broken && (op.Op == "read" || op.Op == "write") || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	return s.report(&Refusal{ReasonHandshake, "the handshake failed (nodes require TLS 1.3): " + err.Error()})
}

// appendBlock appends a length u16 and body.
func appendBlock(dst, body []byte) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(body))), body...)
}

func readBlock(r io.Reader, limit int) ([]byte, error) {
	var length [2]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint16(length[:]))
	if size > limit {
		return nil, malformed("the message has %d bytes, but the limit is %d; check that the address is a peer port", size, limit)
	}
	body := make([]byte, size)
	_, err := io.ReadFull(r, body)
	return body, err
}

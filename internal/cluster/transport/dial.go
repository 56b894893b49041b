package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// dial connects to the peer, and uses TLS if the modes of the two nodes call for it. The query of the
// mode and the connection each get the timeout, and the connection keeps its deadline.
func (s *session) dial(timeout time.Duration) (net.Conn, error) {
	switch secure, err := s.needsTLS(timeout); {
	case err != nil:
		return nil, err
	case secure:
		return s.dialTLS(timeout)
	}

	ctx, cancel := context.WithTimeout(s.t.ctx, timeout)
	defer cancel()
	return s.dialAndSetUp(ctx, func(net.Conn) error { return nil })
}

// wrapNotPeer adds ErrNotPeer to the error of a failed handshake, unless the TCP connection itself
// failed or one of the nodes refused the other.
func (s *session) wrapNotPeer(err error) error {
	if r, refused := errors.AsType[*Refusal](err); !s.connected || refused && r.Reason != ReasonHandshake {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotPeer, err)
}

// needsTLS reports whether a new connection must use TLS. In the mode Prefer it queries the peer
// every time, because the peer may have restarted with another mode or version.
func (s *session) needsTLS(timeout time.Duration) (bool, error) {
	if s.mode != Prefer {
		return s.mode == Require, nil
	}

	ctx, cancel := context.WithTimeout(s.t.ctx, timeout)
	defer cancel()
	mode, err := s.queryMode(ctx)
	return mode != Plain, err
}

// dialAndSetUp opens a TCP connection and calls setUp with it. The connection has the deadline of
// ctx, and is closed if setUp fails.
func (s *session) dialAndSetUp(ctx context.Context, setUp func(net.Conn) error) (net.Conn, error) {
	nc, took, err := s.t.dialTCP(ctx, s.remoteAddr)
	if err != nil {
		return nil, err
	}
	if !s.t.trackConn(nc) {
		return nil, ErrClosed
	}
	defer s.t.untrackConn(nc)
	s.connected = true
	if s.onConnect != nil {
		s.onConnect(took)
	}
	deadline, _ := ctx.Deadline()
	if err = nc.SetDeadline(deadline); err == nil {
		err = setUp(nc)
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

// dialTLS opens a TLS connection, on which both nodes have checked each other's certificates.
func (s *session) dialTLS(timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.t.ctx, timeout)
	defer cancel()

	var c *tlsConn
	_, err := s.dialAndSetUp(ctx, func(nc net.Conn) error {
		c = s.t.newTLSConn(tls.Client, nc, nil)
		failed := c.Handshake()
		if failed == nil {
			return s.authenticateAsClient(c)
		}
		// A node without TLS just closes the connection. The mode query detects that case, and also
		// lets that node log what it lacks.
		if mode, err := s.queryMode(ctx); err == nil && mode == Plain {
			return s.reportRefusal(plainRefusal())
		}
		return fmt.Errorf("TLS handshake: %w", s.handshakeFailed(failed))
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// modePrefix marks a mode hello, which carries only a TLS mode. The prefix and the mode replace the
// node and cluster UUIDs. A version without TLS treats it as a hello from another cluster: it
// responds, logs nothing, and shows these words in the errors of its own calls.
const modePrefix = "a node with --tls "

// modeHello returns a hello that carries only this node's TLS mode.
func (s *session) modeHello() hello {
	name := modePrefix + string(s.mode)
	return hello{versions: s.t.cfg.Versions, maxFrame: minFrameBytes, maxMessage: minFrameBytes, node: name, cluster: name}
}

// tlsMode returns the TLS mode that h announces, if [session.modeHello] built h. For an ordinary
// hello, it returns Plain and false.
func (h hello) tlsMode() (m Mode, ok bool) {
	if word, ok := strings.CutPrefix(h.node, modePrefix); ok {
		return Mode(word), true
	}
	return Plain, false
}

// queryMode sends this node's TLS mode and returns the peer's, on a separate unencrypted
// connection.
func (s *session) queryMode(ctx context.Context) (Mode, error) {
	var other hello
	nc, err := s.dialAndSetUp(ctx, func(nc net.Conn) (err error) {
		other, err = exchangeHellos(ctx, nc, s.modeHello())
		return err
	})
	if err != nil {
		return Plain, err
	}
	nc.Close()
	mode, _ := other.tlsMode()
	return mode, nil
}

// respondWithMode sends this node's TLS mode in response to an unencrypted hello, which is either a
// mode query or comes from a peer that lacks the required TLS. It returns a refusal if the
// modes are incompatible.
func (s *session) respondWithMode(nc net.Conn, other hello) error {
	_, err := nc.Write(s.modeHello().appendTo(nil))
	switch mode, asked := other.tlsMode(); {
	case !asked:
		err = s.reportRefusal(plainRefusal())
	case mode == Require && s.mode == Plain:
		return s.reportRefusal(tlsRequiredByPeer())
	}
	return err
}

// startGossip sends magic, the prefix that identifies the protocol, on a new gossip connection and
// clears the deadline. It fails if the peer has refused this node. After an error, it closes nc.
func (s *session) startGossip(nc net.Conn, magic string) (err error) {
	if r := s.other.Refusal; r != nil {
		err = &Refusal{ReasonByPeer, sanitizeText(r.Text)}
	} else if _, err = nc.Write([]byte(magic)); err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		nc.Close()
	}
	return err
}

package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// dial connects to the peer, with TLS if the modes of both ask for it. The connection has the deadline of ctx.
func (s *session) dial(ctx context.Context) (net.Conn, error) {
	switch secure, err := s.needsTLS(ctx); {
	case err != nil:
		return nil, err
	case secure:
		return s.dialTLS(ctx)
	}
	return s.connect(ctx, func(net.Conn) error { return nil })
}

// explain adds ErrNotPeer to the error of a failed handshake, unless the connection failed or a node refused it.
func (s *session) explain(err error) error {
	if r, refused := errors.AsType[*Refusal](err); !s.connected || refused && r.Reason != ReasonHandshake {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotPeer, err)
}

// needsTLS asks before each connection and remembers nothing: the peer may have come back in another mode or version.
func (s *session) needsTLS(ctx context.Context) (bool, error) {
	if s.mode != Prefer {
		return s.mode == Require, nil
	}
	mode, err := s.askMode(ctx)
	return mode != Plain, err
}

// connect opens a connection and lets begin use it. The connection has the deadline of ctx, and is closed if begin fails.
func (s *session) connect(ctx context.Context, begin func(net.Conn) error) (net.Conn, error) {
	nc, err := s.t.cfg.Network.Dial(ctx, s.where)
	if err != nil {
		return nil, err
	}
	if !s.t.track(nc) {
		return nil, ErrClosed
	}
	defer s.t.release(nc)
	s.connected = true
	deadline, _ := ctx.Deadline()
	if err = nc.SetDeadline(deadline); err == nil {
		err = begin(nc)
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

func (s *session) dialTLS(ctx context.Context) (net.Conn, error) {
	var c *tlsConn
	_, err := s.connect(ctx, func(nc net.Conn) error {
		c = s.t.newTLSConn(tls.Client, nc, nil)
		failed := c.Handshake()
		if failed == nil {
			return s.introduce(c)
		}
		// A node without TLS just hangs up. The question finds that out, and tells that node what it lacks.
		if mode, err := s.askMode(ctx); err == nil && mode == Plain {
			return s.report(plainRefusal())
		}
		return fmt.Errorf("TLS handshake: %w", s.handshakeFailed(failed))
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// modePrefix and a mode stand for the node and the cluster in a hello that tells nothing but that mode. A version without TLS
// takes it for the hello of a stranger: it answers, logs nothing, and has these words in the errors of its own calls.
const modePrefix = "a node with --tls "

func (s *session) modeHello() hello {
	name := modePrefix + string(s.mode)
	return hello{versions: s.t.cfg.Versions, maxFrame: minFrameBytes, maxMessage: minFrameBytes, node: name, cluster: name}
}

// mode returns the mode that h tells. An ordinary hello tells none.
func (h hello) mode() (m Mode, told bool) {
	if word, ok := strings.CutPrefix(h.node, modePrefix); ok {
		return Mode(word), true
	}
	return Plain, false
}

// askMode exchanges modes with the peer, on a plain connection of its own.
func (s *session) askMode(ctx context.Context) (Mode, error) {
	var other hello
	nc, err := s.connect(ctx, func(nc net.Conn) (err error) {
		other, err = shakeHands(ctx, nc, s.modeHello())
		return err
	})
	if err != nil {
		return Plain, err
	}
	nc.Close()
	mode, _ := other.mode()
	return mode, nil
}

// tellMode answers a plain hello that asks for the mode, or that comes although TLS is required.
func (s *session) tellMode(nc net.Conn, other hello) error {
	_, err := nc.Write(s.modeHello().append(nil))
	switch mode, asked := other.mode(); {
	case !asked:
		err = s.report(plainRefusal())
		// An older version names the mode in its errors only while it is connected. The handshake's deadline ends this.
		_, _ = io.CopyN(io.Discard, nc, maxHelloBytes)
	case mode == Require && s.mode == Plain:
		return s.report(tlsDemanded())
	}
	return err
}

// beginGossip sends the magic of a new connection for gossip and lifts its deadline. After an error nc is closed.
func (s *session) beginGossip(nc net.Conn, magic string) (err error) {
	if r := s.other.Refusal; r != nil {
		err = &Refusal{ReasonByPeer, printable(r.Text)}
	} else if _, err = nc.Write([]byte(magic)); err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		nc.Close()
	}
	return err
}

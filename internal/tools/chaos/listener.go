package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// handshakeTimeout limits reading the dialer's handshake, and separately writing the response.
	handshakeTimeout = 5 * time.Second
	// maxPendingConns limits the connections that Accept has not returned yet. Further connections
	// are closed.
	maxPendingConns = 256
)

// Listen opens a listener. At the node's own peer address, the listener accepts only connections
// from other Networks. At any other address it is a plain listener.
func (n *Network) Listen(addr string) (net.Listener, error) {
	inner, err := n.inner.Listen(addr)
	if err != nil || addr != n.self {
		return inner, err
	}
	l := &listener{Listener: inner, network: n, ready: make(chan acceptResult), slots: make(chan struct{}, maxPendingConns)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.wg.Go(l.acceptLoop)
	return l, nil
}

// listener performs handshakes in the background, so that an idle connection does not delay others.
type listener struct {
	net.Listener
	network *Network
	ready   chan acceptResult
	slots   chan struct{} // one token per pending connection

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	once   sync.Once
}

type acceptResult struct {
	c   net.Conn
	err error
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.c, a.err
	case <-l.ctx.Done():
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
}

// Close closes the listener and all connections that were not accepted, and waits for its
// goroutines. It may be called more than once.
func (l *listener) Close() (err error) {
	l.once.Do(func() {
		l.cancel()
		err = l.Listener.Close()
	})
	l.wg.Wait()
	return err
}

func (l *listener) acceptLoop() {
	for {
		inner, err := l.Listener.Accept()
		if err != nil {
			select { // the caller of Accept decides how long to wait before the next attempt
			case l.ready <- acceptResult{err: err}:
				continue
			case <-l.ctx.Done():
				return
			}
		}
		select {
		case l.slots <- struct{}{}:
			l.wg.Go(func() {
				l.handleConn(inner)
				<-l.slots
			})
		default:
			_ = inner.Close() // the connection is rejected, so the error does not matter
		}
	}
}

// handleConn performs the handshake on a new connection, and then blocks until Accept takes the
// connection. It closes the connection if the handshake fails or the listener is closed.
func (l *listener) handleConn(inner net.Conn) {
	stop := context.AfterFunc(l.ctx, func() { _ = inner.SetDeadline(expiredDeadline) }) // fails only if the stream is closed
	c, err := l.acceptHandshake(inner)
	if !stop() || err != nil {
		_ = c.Close() // as above
		return
	}
	select {
	case l.ready <- acceptResult{c: c}:
	case <-l.ctx.Done():
		_ = c.Close() // as above
	}
}

// acceptHandshake reads the dialer's address, waits until the link to that peer is not cut, and
// responds. It returns a connection even with an error, and the caller must then close it.
func (l *listener) acceptHandshake(inner net.Conn) (net.Conn, error) {
	if err := inner.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return inner, err
	}
	peer, err := readHandshake(inner)
	if err != nil {
		return inner, err
	}
	c := newConn(l.network, inner, peer)
	for healed := l.network.healSignal(peer); healed != nil; healed = l.network.healSignal(peer) {
		if err := l.awaitHealOrHangup(inner, healed); err != nil {
			return c, err
		}
	}
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return c, err
	}
	if _, err := c.Write([]byte(handshakeMagic)); err != nil {
		return c, err
	}
	return c, c.SetDeadline(time.Time{})
}

// awaitHealOrHangup blocks until the cut is healed, and returns an error if the dialer disconnects
// or the listener is closed first. The dialer sends nothing while it waits for the response, so a
// read detects the disconnect.
func (l *listener) awaitHealOrHangup(inner net.Conn, healed <-chan struct{}) error {
	if err := inner.SetDeadline(time.Time{}); err != nil {
		return err
	}
	readDone := make(chan error, 1)
	go func() { // waited for below
		k, err := inner.Read(make([]byte, 1))
		if k > 0 {
			err = errors.New("the peer sent data before the handshake was complete")
		}
		readDone <- err
	}()
	select {
	case err := <-readDone:
		return err
	case <-l.ctx.Done():
	case <-healed:
	}
	err := inner.SetReadDeadline(expiredDeadline)
	if readErr := <-readDone; !errors.Is(readErr, os.ErrDeadlineExceeded) {
		return readErr
	}
	return errors.Join(err, l.ctx.Err())
}

// readHandshake reads exactly the bytes that dialHandshake writes, and returns the dialer's peer
// address.
func readHandshake(r io.Reader) (peer string, err error) {
	var head [len(handshakeMagic) + 1]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return "", err
	}
	if string(head[:len(handshakeMagic)]) != handshakeMagic {
		return "", fmt.Errorf("the connection starts with %q instead of the fault injection handshake", head[:len(handshakeMagic)])
	}
	name := make([]byte, head[len(handshakeMagic)])
	if _, err := io.ReadFull(r, name); err != nil {
		return "", err
	}
	return string(name), nil
}

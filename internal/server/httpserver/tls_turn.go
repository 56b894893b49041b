package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime"

	"cartwheel/internal/server/admission"
)

// This file lets TLS handshakes take turns. A handshake costs as much as several requests, and a
// client that times out needs a new one. Without turns, handshakes that finish too late could keep
// the processor busy long after an overload has ended.

// handshakeInTurn runs the handshake. Its turn is paused whenever it waits for the client.
func (c *sniffingConn) handshakeInTurn(tc *tls.Conn) error {
	var ticket admission.Ticket
	if err := c.awaitHandshakeTurn(&ticket); err != nil {
		return c.explainMissedTurn(err)
	}

	c.raw.ticket = &ticket
	err := tc.Handshake()
	c.raw.ticket = nil

	ticket.Finish(admission.Outcome{IsTypical: err == nil})
	return err
}

func (c *sniffingConn) awaitHandshakeTurn(ticket *admission.Ticket) error {
	control := c.listener.Admission.Load()
	isSpare := !c.spareUntil.IsZero() // These few connections are for health checks, and expire soon.
	if control == nil || isSpare {
		return nil
	}

	request := admission.Request{Kind: admission.Connection, Client: c.conn}
	err := control.TryStart(request, ticket)
	if errors.Is(err, admission.ErrMustWait) {
		ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
		defer cancel()
		err = control.Wait(ctx, request, ticket)
	}
	if err != nil {
		return err
	}

	// A turn never blocks by itself. Unless it yields, further handshakes queue in Go's scheduler,
	// where the admission control cannot see them.
	runtime.Gosched()
	return nil
}

func (c *sniffingConn) explainMissedTurn(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.closed {
		return net.ErrClosed // The server is shutting down.
	}
	return fmt.Errorf("this node has too many new connections (%w); see docs/operate/overload.md", err)
}

// Write implements net.Conn.
func (w *rawConn) Write(p []byte) (int, error) {
	w.ticket.Pause()
	defer w.ticket.Resume()
	return w.conn.Write(p)
}

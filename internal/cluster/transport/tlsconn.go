package transport

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"sync"
)

const (
	// tlsMagic begins the first record of every TLS handshake.
	tlsMagic = "\x16\x03"
	// recordBytes is the most that a TLS record carries.
	recordBytes = 16 << 10
)

// tlsConn is a TLS connection that needs about as few system calls as a plain one. One goroutine writes at a time.
type tlsConn struct {
	*tls.Conn
	below *batcher
}

// newTLSConn makes nc one end of a TLS connection. read is what was read from nc already.
func (t *Transport) newTLSConn(end func(net.Conn, *tls.Config) *tls.Conn, nc net.Conn, read []byte) *tlsConn {
	cfg := t.cfg.Trust.TLS()
	cfg.DynamicRecordSizingDisabled = true // small records help only readers that can use half a message
	below := &batcher{Conn: nc, r: bufio.NewReaderSize(io.MultiReader(bytes.NewReader(read), nc), 2*readBufferBytes)}
	return &tlsConn{end(below, cfg), below}
}

// Write sends all records of b in one write. Package tls would make one for each.
func (c *tlsConn) Write(b []byte) (int, error) {
	if len(b) <= recordBytes {
		return c.Conn.Write(b)
	}
	c.below.hold()
	n, err := c.Conn.Write(b)
	if err := c.below.flush(); err != nil {
		return 0, err
	}
	return n, err
}

// Close sends no closing alert: that could wait seconds for a peer that hangs, and a barrier waits for Close. Every message
// has its length, so a reader notices one that is cut short.
func (c *tlsConn) Close() error { return c.below.Close() }

// batcher lies beneath TLS, and reads and writes several records at once.
type batcher struct {
	net.Conn
	r *bufio.Reader

	mu      sync.Mutex // the reader of a TLS connection writes alerts
	holding bool
	held    []byte // the records of one write: see maxWriteBytes
}

func (b *batcher) Read(p []byte) (int, error) { return b.r.Read(p) }

func (b *batcher) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.holding {
		return b.Conn.Write(p)
	}
	b.held = append(b.held, p...)
	return len(p), nil
}

func (b *batcher) hold() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holding = true
}

func (b *batcher) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.Conn.Write(b.held)
	b.holding, b.held = false, b.held[:0]
	return err
}

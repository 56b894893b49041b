package transport

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"sync"
)

const (
	// tlsMagic is the start of the first record of every TLS handshake.
	tlsMagic = "\x16\x03"
	// recordBytes limits the payload of a TLS record. A record must fit into TCP's first round trip,
	// because only a complete record shows the peer that this node is sending.
	recordBytes = 11 << 10
)

// tlsConn is a TLS connection that batches records, so that it needs about as few system calls as
// an unencrypted connection. Only one goroutine may write at a time.
type tlsConn struct {
	*tls.Conn
	raw *bufferedConn
}

// newTLSConn wraps nc with tls.Client or tls.Server. read holds the bytes that were already read
// from nc.
func (t *Transport) newTLSConn(wrap func(net.Conn, *tls.Config) *tls.Conn, nc net.Conn, read []byte) *tlsConn {
	cfg := t.cfg.Trust.TLS()
	cfg.DynamicRecordSizingDisabled = true // Small records only help a reader that can use a partial message.
	raw := &bufferedConn{Conn: nc, r: bufio.NewReaderSize(io.MultiReader(bytes.NewReader(read), nc), 2*readBufferBytes)}
	return &tlsConn{wrap(raw, cfg), raw}
}

// Write sends all records of b in one write. Package tls would write each record separately.
func (c *tlsConn) Write(b []byte) (int, error) {
	if len(b) <= recordBytes {
		return c.Conn.Write(b)
	}
	c.raw.startBuffering()
	n, err := c.writeRecords(b)
	if err := c.raw.flush(); err != nil {
		return 0, err
	}
	return n, err
}

func (c *tlsConn) writeRecords(b []byte) (written int, err error) {
	for record := range slices.Chunk(b, recordBytes) {
		n, err := c.Conn.Write(record)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Close closes the socket without a TLS close alert. The alert could block for seconds on a hung
// peer, and a barrier waits for Close. Truncation is still detected, because every message has a
// length.
func (c *tlsConn) Close() error { return c.raw.Close() }

// bufferedConn is the connection beneath TLS. It reads and writes several records per system call.
type bufferedConn struct {
	net.Conn
	r *bufio.Reader

	mu        sync.Mutex // needed because the TLS reader may write alerts
	buffering bool
	pending   []byte // the records of one write, which maxWriteBytes limits
}

func (b *bufferedConn) Read(p []byte) (int, error) { return b.r.Read(p) }

// Write collects p for flush if startBuffering was called, and otherwise writes p to the
// connection.
func (b *bufferedConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.buffering {
		return b.Conn.Write(p)
	}
	b.pending = append(b.pending, p...)
	return len(p), nil
}

// startBuffering makes Write collect data until flush is called.
func (b *bufferedConn) startBuffering() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.buffering = true
}

// flush sends the collected data in one write, and stops buffering.
func (b *bufferedConn) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.Conn.Write(b.pending)
	b.buffering, b.pending = false, b.pending[:0]
	return err
}

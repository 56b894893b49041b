package transport

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"sync"
)

const (
	// tlsMagic is the start of the first record of every TLS handshake.
	tlsMagic = "\x16\x03"
	// recordBytes is the maximum payload of a TLS record.
	recordBytes = 16 << 10
	// recordHeaderBytes is the size of a record's header, which ends with the 16-bit length of the body.
	recordHeaderBytes = 5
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
	n, err := c.Conn.Write(b)
	if err := c.raw.flush(); err != nil {
		return 0, err
	}
	return n, err
}

// Close closes the socket without a TLS close alert. The alert could block for seconds on a hung
// peer, and a barrier waits for Close. Truncation is still detected, because every message has a
// length.
func (c *tlsConn) Close() error { return c.raw.Close() }

// recordPosition follows the boundaries of the records in an encrypted stream.
type recordPosition struct {
	header   []byte // the received part of the next header
	bodyLeft int    // the bytes that the current record still lacks
}

// advance moves the position past the next bytes of the stream.
func (r *recordPosition) advance(data []byte) {
	for len(data) > r.bodyLeft {
		r.header = append(r.header, data[r.bodyLeft])
		data = data[r.bodyLeft+1:]
		r.bodyLeft = 0

		if len(r.header) == recordHeaderBytes {
			r.bodyLeft = int(binary.BigEndian.Uint16(r.header[recordHeaderBytes-2:]))
			r.header = r.header[:0]
		}
	}
	r.bodyLeft -= len(data)
}

// bufferedConn is the connection beneath TLS. It reads and writes several records per system call.
type bufferedConn struct {
	net.Conn
	r *bufio.Reader

	// Only the reader uses these two fields.
	position        recordPosition
	onPartialRecord func() // called before Read waits for the rest of a record; may be nil

	mu        sync.Mutex // needed because the TLS reader may write alerts
	buffering bool
	pending   []byte // the records of one write, which maxWriteBytes limits
}

// Read reports partial records, because package tls returns nothing until a record is complete. That
// takes several round trips while TCP's congestion window is small.
func (b *bufferedConn) Read(p []byte) (int, error) {
	if b.onPartialRecord != nil && b.position.bodyLeft > 0 && b.r.Buffered() == 0 {
		b.onPartialRecord()
	}

	n, err := b.r.Read(p)
	b.position.advance(p[:n])
	return n, err
}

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

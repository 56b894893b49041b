package fastpath

import "io"

// requestBody reads the body of a request that has a Content-Length.
type requestBody struct {
	c         *Conn
	remaining int64
	err       error // set if the rest of the body cannot be read
}

// Read implements io.Reader. At the end of the body it starts watching for a disconnect, and a read
// error cancels the request's context.
func (b *requestBody) Read(p []byte) (n int, err error) {
	switch {
	case b.remaining == 0:
		return 0, io.EOF
	case b.err != nil:
		return 0, b.err
	}
	n, err = b.c.in.Read(p[:min(int64(len(p)), b.remaining)])
	if b.remaining -= int64(n); b.remaining == 0 {
		b.c.watcher.startWatching()
		return n, io.EOF
	}
	if b.err = b.c.cancelOnError(err); err == io.EOF {
		b.err = io.ErrUnexpectedEOF
	}
	return n, b.err
}

// Close discards the unread part of the body. The connection stays open.
func (b *requestBody) Close() error { return b.discardRest() }

// isTruncated reports whether a read has reached the connection's EOF before the end of the body.
func (b *requestBody) isTruncated() bool { return b.err == io.ErrUnexpectedEOF }

// discardRest reads and discards the part of the body that the handler has not read.
func (b *requestBody) discardRest() (err error) {
	if b.remaining > 0 {
		_, err = io.Copy(io.Discard, b)
	}
	return err
}

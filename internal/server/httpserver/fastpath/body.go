package fastpath

import "io"

// body is that of a request with a Content-Length.
type body struct {
	c    *Conn
	left int64
	err  error // why the rest will not come
}

func (b *body) Read(p []byte) (n int, err error) {
	switch {
	case b.left == 0:
		return 0, io.EOF
	case b.err != nil:
		return 0, b.err
	}
	n, err = b.c.in.Read(p[:min(int64(len(p)), b.left)])
	if b.left -= int64(n); b.left == 0 {
		b.c.watch.begin()
		return n, io.EOF
	}
	if b.err = b.c.check(err); err == io.EOF {
		b.err = io.ErrUnexpectedEOF
	}
	return n, b.err
}

func (b *body) Close() error { return b.drop() }

// cutShort reports whether a read has met the end of the connection.
func (b *body) cutShort() bool { return b.err == io.ErrUnexpectedEOF }

// drop reads what the handler has left.
func (b *body) drop() (err error) {
	if b.left > 0 {
		_, err = io.Copy(io.Discard, b)
	}
	return err
}

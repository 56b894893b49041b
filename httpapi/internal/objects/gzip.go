package objects

import (
	"bytes"
	"compress/gzip"
	"io"
	"runtime"
	"sync"

	"cartwheel/internal/server/web"
)

// gzipSuffix ends the ETag of a compressed response. Two representations with different bytes must
// not share a strong ETag. No other ETag ends with this suffix.
const gzipSuffix = ".gzip"

// gzipTag returns the ETag of the compressed representation, given the quoted ETag of a value.
func gzipTag(etag string) string { return etag[:len(etag)-1] + gzipSuffix + `"` }

// isGzipTag reports whether tag equals gzipTag(etag), without allocating.
func isGzipTag(tag, etag string) bool {
	const end = gzipSuffix + `"`
	at := len(tag) - len(end)
	return at > 0 && len(etag) == at+1 && tag[at:] == end && tag[:at] == etag[:at]
}

// gzipPool holds a fixed number of gzip writers, twice the number of processors. More would not
// help, because each writer takes several hundred KiB and occupies a processor while in use.
type gzipPool struct {
	free    chan *gzip.Writer // a nil entry is a writer that has not been created yet
	buffers sync.Pool         // *bytes.Buffer
}

// maxPooledBuffer is the capacity of the largest buffer that is kept for reuse.
const maxPooledBuffer = 256 << 10

func newGzipPool() *gzipPool {
	c := &gzipPool{free: make(chan *gzip.Writer, 2*runtime.GOMAXPROCS(0))}
	for range cap(c.free) {
		c.free <- nil
	}
	c.buffers.New = func() any { return new(bytes.Buffer) }
	return c
}

// compress returns the gzip encoding of value in a buffer, which the caller must pass to
// releaseBuffer. If all writers are busy, it returns nil, or waits for a writer if must is true.
// Each writer is busy only for the time needed to compress one value.
func (c *gzipPool) compress(value []byte, must bool) *bytes.Buffer {
	var z *gzip.Writer
	if must {
		z = <-c.free
	} else {
		select {
		case z = <-c.free:
		default:
			return nil
		}
	}
	defer func() { c.free <- z }()
	out := c.buffers.Get().(*bytes.Buffer)
	out.Reset()
	if z == nil {
		// Each response is compressed separately, so speed matters more than size.
		z, _ = gzip.NewWriterLevel(out, gzip.BestSpeed) // Only an invalid level is an error.
	} else {
		z.Reset(out)
	}
	_, _ = z.Write(value) // Writes to a bytes.Buffer cannot fail.
	_ = z.Close()
	z.Reset(io.Discard) // The pooled writer must not keep the buffer alive.
	return out
}

func (c *gzipPool) releaseBuffer(b *bytes.Buffer) {
	if b.Cap() <= maxPooledBuffer {
		c.buffers.Put(b)
	}
}

// sendValueBody sends a value, compressed if p says so. h must already hold the headers of the
// uncompressed value, whose ETag is etag. With gzipIfIdle, the value is sent uncompressed if all
// writers are busy. A compressed response to HEAD has no Content-Length, because the length is
// unknown.
func (g *Group) sendValueBody(c *web.Context, status int, h *web.Headers, etag string, value []byte, p gzipMode) {
	if p == gzipNever {
		c.Send(status, value)
		return
	}
	var out *bytes.Buffer
	if !c.Head {
		if out = g.gzipPool.compress(value, p == gzipAlways); out == nil {
			c.Send(status, value)
			return
		}
		defer g.gzipPool.releaseBuffer(out)
	}
	h.Set("ETag", gzipTag(etag))
	h.Set("Content-Encoding", "gzip")
	if c.Head {
		c.WriteHeader(status)
		return
	}
	c.Send(status, out.Bytes())
}

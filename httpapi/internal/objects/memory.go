package objects

import (
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// isStored follows the refusal to show the object of a put.
const isStored = "The write was stored."

// hold reserves memory for an object that is about to be sent. exchange.finish gives it back.
func hold(c *web.Context, v *view) *web.Error {
	n := v.bytes()
	if n <= web.UncountedBytes || c.Head {
		return nil
	}
	if !c.ReserveResponse(n) {
		e := web.OutOfMemory()
		if c.Op == web.OpPut {
			e.Text += isStored + "\n"
		}
		return e
	}
	return nil
}

// bytes returns the size of all values of v. Those that are not shown count as well: all lie in one piece of memory.
func (v *view) bytes() int64 { return v.object.ValueBytes() }

// keptBytes returns what a put takes of API.bodies for the object that was read before it. An oversized object leaves room for
// the value that replaces it.
func keptBytes(o vclock.Object) int64 {
	if n := o.ValueBytes(); n > web.UncountedBytes {
		return min(n, web.OversizedBytes)
	}
	return 0
}

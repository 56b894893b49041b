package objects

import (
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// writeWasStored is appended to the error of a put that succeeded but whose body cannot be
// returned. Without it, the client might repeat the write and create a sibling.
const writeWasStored = "The write was stored."

// reserveResponseMemory reserves the size of a large object from the response budget until the
// request finishes, and limits the time that the client has to read the response. It returns a 503
// error if the budget is exhausted.
func reserveResponseMemory(c *web.Context, v *view) *web.Error {
	return reserveResponseBytes(c, v.valueBytes())
}

// reserveResponseBytes is like reserveResponseMemory for a response that takes n bytes.
func reserveResponseBytes(c *web.Context, n int64) *web.Error {
	if n <= web.UncountedBytes || c.Head {
		return nil
	}
	if !c.ReserveResponse(n) {
		e := web.OutOfMemory()
		if c.Op == web.OpPut || c.Op == web.OpUpdate {
			e.Text += writeWasStored + "\n"
		}
		return e
	}
	return nil
}

// valueBytes returns the size of all values of the object. Hidden values count too, because all
// values share one buffer. So does the JSON form of a data type.
func (v *view) valueBytes() int64 { return v.object.ValueBytes() + int64(len(v.typedJSON)) }

// precheckReservation returns how many bytes of the body budget a put reserves for the object that
// its precheck has read. The result is capped, so that an oversized object leaves memory for the
// value that replaces it.
func precheckReservation(o vclock.Object) int64 {
	if n := o.ValueBytes(); n > web.UncountedBytes {
		return min(n, web.OversizedBytes)
	}
	return 0
}

package httpapi

import (
	"net/http"
	"sync/atomic"
	"time"

	"cartwheel/internal/server/httpserver"
	"cartwheel/vclock"
)

const (
	// maxBodies by default bounds the memory of all bodies whose requests are not answered yet. A request whose body finds no room
	// is 503.
	maxBodies = 512 << 20
	// maxAnswers bounds the memory of answers that are not sent yet. It is apart from maxBodies, so that slow readers do
	// not stop writers.
	maxAnswers = 256 << 20
	// firstBytes of each body and answer are not counted, as the number of connections bounds them. So small requests cost
	// nothing here. A body gets more memory only when its first bytes have come.
	firstBytes = 64 << 10
	// Only merges make an object beyond oversized. It may have a budget to itself, however small, or nobody could read it.
	oversized = 16 << 20

	// A client has answerTime for a large answer, and a second more for each slowestReader bytes. Then it is cut off.
	answerTime    = 10 * time.Second
	slowestReader = 128 << 10
)

// budget is memory that requests share. It implements quorum.Room.
type budget struct {
	used atomic.Int64
	most int64
}

// Take takes n bytes, or reports that they are not there.
func (b *budget) Take(n int64) bool {
	if used := b.used.Add(n); used > b.most && (used > n || n <= oversized) {
		b.used.Add(-n)
		return false
	}
	return true
}

func (b *budget) Give(n int64) { b.used.Add(-n) }

// isStored follows the refusal to show the object of a put.
const isStored = "The write was stored."

// hold reserves memory for an object that is about to be sent. exchange.finish gives it back.
func (x *exchange) hold(v *view) *failure {
	n := v.bytes()
	if n <= firstBytes || x.head {
		return nil
	}
	if !x.api.answers.Take(n) {
		f := noRoom()
		if x.op == opPut {
			f.text += isStored + "\n"
		}
		return f
	}
	x.held += n
	x.sendWithin(timeToRead(n))
	return nil
}

// timeToRead is how long a client may take to read n bytes.
func timeToRead(n int64) time.Duration {
	return min(answerTime+time.Duration(n)*(time.Second/slowestReader), httpserver.AnswerTime)
}

// sendWithin moves the deadline of what is sent next.
func (x *exchange) sendWithin(d time.Duration) {
	// An error means that the writer has no deadline, as in a test.
	_ = http.NewResponseController(x.ResponseWriter).SetWriteDeadline(time.Now().Add(d))
}

// bytes returns the size of all values of v. Those that are not shown count as well: all lie in one piece of memory.
func (v *view) bytes() int64 { return v.object.ValueBytes() }

// keptBytes returns what a put takes of API.bodies for the object that was read before it. An oversized object leaves room for
// the value that replaces it.
func keptBytes(o vclock.Object) int64 {
	if n := o.ValueBytes(); n > firstBytes {
		return min(n, oversized)
	}
	return 0
}

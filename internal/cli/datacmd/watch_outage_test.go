package datacmd

import (
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

func TestOutageReporter(t *testing.T) {
	var out strings.Builder
	r, start := outageReporter{out: &out}, time.Now()
	fail := func(seconds ...time.Duration) {
		for _, s := range seconds {
			r.failed(&client.QuorumError{Message: "the node is shutting down"}, start.Add(s*time.Second))
		}
	}
	r.end()
	fail(0, 1, 29, 31, 60, 61)
	r.end()
	fail(62)
	const want = `cartwheel: the feed was interrupted, and will continue from its last cursor: the node is shutting down
cartwheel: still trying to reconnect after 31s: the node is shutting down
cartwheel: still trying to reconnect after 1m1s: the node is shutting down
cartwheel: the feed continues
cartwheel: the feed was interrupted, and will continue from its last cursor: the node is shutting down
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}

package transport

import (
	"testing"

	"cartwheel/internal/testkit/memnet"
)

// Nobody reads the answers, so all of them wait.
func TestOptionalAnswersAreBounded(t *testing.T) {
	inWorld(t, memnet.Config{}, func(w world) {
		const size = 1 << 20
		c := &incoming{link: w.node("a", func(c *Config) { c.MaxAnswerBytes = size }).newLink()}
		c.maxFrame, c.maxMessage = minFrameBytes, size
		for id, optional := range []bool{true, true, true, true, false} {
			c.sendResponse(uint64(id), Response{Payload: make([]byte, size), Optional: optional})
		}
		if held, busy := c.queue.mu.largeSize, c.t.count.busyResponses.Load(); held != 3*size || busy != 2 {
			t.Errorf("%d bytes wait, %d answers are busy", held, busy)
		}
	})
}

package transport

import (
	"testing"

	"cartwheel/internal/testkit/memnet"
)

// The connection has no writer, so all responses stay in the queue.
func TestOptionalResponsesAreBounded(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		const size = 1 << 20
		c := &incoming{link: w.startNode("a", func(c *Config) { c.MaxResponseBytes = size }).newLink()}
		c.maxFrame, c.maxMessage = minFrameBytes, size
		for id, optional := range []bool{true, true, true, true, false} {
			c.sendResponse(uint64(id), Response{Payload: make([]byte, size), Optional: optional})
		}
		if held, busy := c.queue.mu.largeSize, c.t.count.busyResponses.Load(); held != 3*size || busy != 2 {
			t.Errorf("%d bytes wait, %d responses are busy", held, busy)
		}
	})
}

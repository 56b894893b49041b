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

func TestLargeResponsesLeaveRoomForSmallOnes(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		c := &incoming{link: w.startNode("a", func(c *Config) { c.MaxResponseBytes = 1 << 20 }).newLink()}
		c.maxFrame = defaultFrameBytes
		c.maxMessage = 1 << 20

		for id := range uint64(10) {
			c.sendResponse(id, Response{Payload: make([]byte, 200<<10), Optional: true})
		}
		c.sendResponse(10, Response{Payload: make([]byte, 20<<10), Optional: true})

		if busy := c.t.count.busyResponses.Load(); busy != 4 {
			t.Errorf("%d responses were dropped, want only the last four large ones", busy)
		}
	})
}

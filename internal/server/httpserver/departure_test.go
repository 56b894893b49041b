package httpserver

import (
	"net"
	"testing"
	"time"
	"unsafe"
)

// withEarlierWallClock returns t with an earlier wall clock and the same monotonic clock, which is how a time from before a
// suspend looks afterwards. Package time cannot change only one of the two readings.
func withEarlierWallClock(tb testing.TB, t time.Time, seconds uint64) time.Time {
	tb.Helper()
	earlier := t
	*(*uint64)(unsafe.Pointer(&earlier)) -= seconds << 30
	if !earlier.Equal(t) || t.Unix()-earlier.Unix() != int64(seconds) {
		tb.Fatal("the layout of time.Time has changed")
	}
	return earlier
}

func TestSenderMayHaveLeftDuringASuspend(t *testing.T) {
	for seconds, want := range map[uint64]bool{0: false, 3600: true} {
		server, client := net.Pipe()
		c := newConn(server, func() {})
		c.readAt = withEarlierWallClock(t, time.Now(), seconds)
		if got := c.HasLeft(); got != want {
			t.Errorf("after a suspend of %d s, HasLeft is %v", seconds, got)
		}
		client.Close()
		c.Close()
	}
}

func TestClientStaysGoneAfterAnInterruption(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	c := newConn(server, func() {})
	defer c.Close()
	c.onEndOfInput()

	for i, step := range []struct{ isInterrupted, want bool }{{false, false}, {false, false}, {true, true}, {false, true}} {
		c.mayHaveDelayed = func(time.Time) bool { return step.isInterrupted }
		if got := c.HasLeft(); got != step.want {
			t.Errorf("in step %d, HasLeft is %v", i, got)
		}
	}
}

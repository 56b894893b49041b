package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/memnet/networktest"
)

const (
	ms = time.Millisecond
	// wireDelay is the one-way delay of the in-memory network that withThreeNodes creates.
	wireDelay = ms
)

// setDelay sets the delay of the link from p to q.
func (p *testNode) setDelay(q *testNode, mean, jitter time.Duration) {
	p.SetDelays(map[string]Delay{q.addr: {mean, jitter}})
}

func mustWrite(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if k, err := io.WriteString(c, text); k != len(text) || err != nil {
		t.Fatalf("Write = %d, %v", k, err)
	}
}

// expectAfter advances the clock, and checks what has arrived and whether the stream has ended.
func (in *inbox) expectAfter(t *testing.T, d time.Duration, want string, ended bool) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	in.mu.Lock()
	defer in.mu.Unlock()
	if string(in.got) != want || in.ended() != ended || in.err != nil {
		t.Fatalf("received %.40q, ended %v, error %v; want %.40q, ended %v", in.got, in.ended(), in.err, want, ended)
	}
}

func TestDelayedNetworkBehavesLikeANetwork(t *testing.T) {
	for _, c := range networktest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTestNetwork(t, memnet.New(memnet.Config{}).Host("n1"), "n1:0")
				defer n.Close()
				// The cases listen on port 0, for which memnet assigns ports from 49152.
				delays := map[string]Delay{"n1:0": {Mean: ms}}
				for port := 49152; port < 49200; port++ {
					delays[fmt.Sprint("n1:", port)] = Delay{Mean: ms}
				}
				n.SetDelays(delays)
				c.Run(t, n, "n1:0")
			})
		})
	}
}

func TestDelayIsPipelined(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, n3 *testNode) {
		one, two := n1.connect(t, n2)
		other, three := n1.connect(t, n3)
		atOne, atTwo, atThree := receive(one), receive(two), receive(three)
		n1.setDelay(n2, 10*ms, 0)
		start, buffer, sent := time.Now(), []byte{0}, ""
		for i := range 1000 {
			buffer[0] = byte('a' + i%26) // the caller may reuse its buffer
			if _, err := one.Write(buffer); err != nil {
				t.Fatal(err)
			}
			sent += string(buffer)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("the writes blocked for %v", took)
		}
		mustWrite(t, two, "reverse direction")
		mustWrite(t, other, "other link")
		atOne.expectAfter(t, wireDelay, "reverse direction", false)
		atThree.expectAfter(t, 0, "other link", false)
		atTwo.expectAfter(t, 10*ms-1, "", false)
		atTwo.expectAfter(t, 1, sent, false)
	})
}

func TestOrderSurvivesJitterAndChanges(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, two := n1.connect(t, n2)
		in, sent := receive(two), ""
		for _, mean := range []time.Duration{50 * ms, 5 * ms, 0, 20 * ms, 0} {
			n1.setDelay(n2, mean, mean)
			for range 50 {
				text := fmt.Sprint(len(sent), " ")
				mustWrite(t, one, text)
				sent += text
				time.Sleep(ms / 10)
			}
		}
		in.expectAfter(t, time.Second, sent, false)
		mustWrite(t, one, "undelayed")
		in.expectAfter(t, wireDelay, sent+"undelayed", false)
	})
}

func TestJitterVariesWithinItsRange(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, two := n1.connect(t, n2)
		n1.setDelay(n2, 10*ms, 4*ms)
		shortest, longest := time.Hour, time.Duration(0)
		for range 300 {
			start := time.Now()
			mustWrite(t, one, "x")
			if _, err := two.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			took := time.Since(start) - wireDelay
			shortest, longest = min(shortest, took), max(longest, took)
		}
		if shortest < 6*ms || shortest > 7*ms || longest < 13*ms || longest > 14*ms {
			t.Errorf("the delays range from %v to %v, want 6ms to 14ms", shortest, longest)
		}
	})
}

func TestEndOfStreamIsDelayed(t *testing.T) {
	for name, end := range map[string]func(*conn) error{
		"Close":      (*conn).Close,
		"CloseWrite": (*conn).CloseWrite,
		"both":       func(c *conn) error { return errors.Join(c.CloseWrite(), c.CloseWrite(), c.Close()) },
	} {
		for _, data := range []string{"", "last words"} {
			t.Run(name+" after "+data, func(t *testing.T) {
				withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
					one, two := n1.connect(t, n2)
					atOne, atTwo := receive(one), receive(two)
					n1.setDelay(n2, 10*ms, 0)
					if data != "" {
						mustWrite(t, one, data)
					}
					time.Sleep(3 * ms)
					if err := end(one.(*conn)); err != nil {
						t.Fatal(err)
					}
					synctest.Wait()
					if atOne.ended() == (name == "CloseWrite") {
						t.Errorf("the local reader has ended: %v", atOne.ended())
					}
					if _, err := one.Write([]byte("x")); err == nil {
						t.Error("a write after the end succeeded")
					}
					atTwo.expectAfter(t, 10*ms+wireDelay-1, data, false)
					atTwo.expectAfter(t, 1, data, true)
				})
			})
		}
	}
}

func TestFullDelayLineBlocksUntilTheDeadline(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, two := n1.connect(t, n2)
		n1.setDelay(n2, time.Second, 0)
		if err := one.SetWriteDeadline(time.Now().Add(100 * ms)); err != nil {
			t.Fatal(err)
		}
		data := make([]byte, maxDelayedBytes+4*writeChunkBytes)
		accepted, err := one.Write(data)
		if !errors.Is(err, os.ErrDeadlineExceeded) || accepted > maxDelayedBytes+writeChunkBytes {
			t.Fatalf("Write = %d, %v; want a timeout at about %d bytes", accepted, err, maxDelayedBytes)
		}
		if err := one.SetWriteDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		received := make(chan int64, 1)
		go func() {
			k, err := io.Copy(io.Discard, two)
			if err != nil {
				t.Error(err)
			}
			received <- k
		}()
		if _, err := one.Write(data[accepted:]); err != nil { // continues when the line has space
			t.Fatal(err)
		}
		one.Close()
		if k := <-received; k != int64(len(data)) {
			t.Errorf("received %d of %d bytes", k, len(data))
		}
	})
}

// As with a socket, the write deadline does not affect data that Write has accepted. It does apply to direct writes
// after the delay has been removed.
func TestDeadlineAndDelayedData(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, two := n1.connect(t, n2)
		n1.setDelay(n2, 10*ms, 0)
		setDeadline := func(d time.Duration) {
			if err := one.SetWriteDeadline(time.Now().Add(d)); err != nil {
				t.Fatal(err)
			}
		}
		setDeadline(ms)
		mustWrite(t, one, "a")
		setDeadline(2 * ms)
		if _, err := io.ReadFull(two, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		setDeadline(time.Minute)
		mustWrite(t, one, "b")
		n1.SetDelays(nil)
		awaitDelivery()
		if _, err := one.Write(make([]byte, 8<<20)); !errors.Is(err, os.ErrDeadlineExceeded) { // the peer does not read
			t.Errorf("a blocked direct write returned %v", err)
		}
	})
}

func TestCutHoldsDelayedData(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, two := n1.connect(t, n2)
		in := receive(two)
		n1.setDelay(n2, 10*ms, 0)
		mustWrite(t, one, "in flight")
		n1.SetCuts([]string{n2.addr})
		one.Close()
		in.expectAfter(t, time.Minute, "", false)
		n1.SetCuts(nil)
		in.expectAfter(t, wireDelay, "in flight", true)
	})
}

func TestFailedDeliveryFailsTheNextWrite(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, two := n1.connect(t, n2)
		n1.setDelay(n2, 10*ms, 0)
		two.Close()
		mustWrite(t, one, "a")
		awaitDelivery()
		if _, err := one.Write([]byte("b")); err == nil {
			t.Error("a write to a closed peer still succeeds")
		}
	})
}

func TestClosedStreamTimesOutIfPeerDoesNotRead(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		one, _ := n1.connect(t, n2)
		n1.setDelay(n2, 10*ms, 0)
		mustWrite(t, one, string(make([]byte, 8<<20)))
		awaitDelivery()
		one.Close()
		time.Sleep(lingerTimeout + time.Second)
		start := time.Now()
		if n1.Close(); time.Since(start) != 0 {
			t.Error("the stream's pump was still running")
		}
	})
}

func TestNetworkCloseDrainsForALimitedTime(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, n3 *testNode) {
		toTwo, two := n1.connect(t, n2)
		unread, _ := n1.connect(t, n2)
		toThree, three := n1.connect(t, n3)
		atTwo, atThree := receive(two), receive(three)
		n1.SetDelays(map[string]Delay{n2.addr: {Mean: 10 * ms}, n3.addr: {Mean: time.Hour}})
		mustWrite(t, toTwo, "in time")
		mustWrite(t, unread, string(make([]byte, 8<<20)))
		mustWrite(t, toThree, "too late")
		start := time.Now()
		if n1.Close(); time.Since(start) != drainTimeout {
			t.Errorf("Close took %v, want %v", time.Since(start), drainTimeout)
		}
		atTwo.expectAfter(t, wireDelay, "in time", false)
		atThree.expectAfter(t, 0, "", true)
		if _, err := toTwo.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a delayed write after Close returned %v", err)
		}
	})
}

func TestDialTakesOneRoundTrip(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		start := time.Now()
		n1.connect(t, n2)
		undelayed := time.Since(start)
		n1.setDelay(n2, 10*ms, 0)
		n2.setDelay(n1, 10*ms, 0)
		start = time.Now()
		n1.connect(t, n2)
		if added := time.Since(start) - undelayed; added != 20*ms {
			t.Errorf("the delay added %v to a dial, want 20ms", added)
		}
	})
}

func TestPacketsAreDelayed(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, n1, n2, _ *testNode) {
		n1.setDelay(n2, 10*ms, 0)
		send := func(count int) {
			buffer := []byte{0}
			for i := range count {
				buffer[0] = byte(i)
				if k, err := n1.packets.WriteTo(buffer, transport.Addr(n2.addr)); k != 1 || err != nil {
					t.Fatalf("WriteTo = %d, %v", k, err)
				}
			}
		}
		// collect returns the packets that arrive within a second. All of them must take the delay.
		collect := func(sent time.Time) (got []byte) {
			if err := n2.packets.SetReadDeadline(sent.Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			for buffer := []byte{0}; ; got = append(got, buffer[0]) {
				if _, _, err := n2.packets.ReadFrom(buffer); err != nil {
					return got
				}
				if took := time.Since(sent); took != 10*ms+wireDelay {
					t.Fatalf("a packet took %v", took)
				}
			}
		}
		send(maxDelayedPackets + 10)
		if got := collect(time.Now()); len(got) != maxDelayedPackets || !bytes.HasPrefix(got, []byte{0, 1, 2}) {
			t.Errorf("received %d packets, want the first %d: %v", len(got), maxDelayedPackets, got)
		}
		send(1)
		n1.SetCuts([]string{n2.addr})
		if got := collect(time.Now()); len(got) != 0 {
			t.Error("a delayed packet crossed a cut")
		}
		n1.SetCuts(nil)
		sent := time.Now()
		send(1)
		if err := n1.packets.Close(); err != nil {
			t.Fatal(err)
		}
		if got := collect(sent); len(got) != 1 {
			t.Error("Close discarded a delayed packet")
		}
	})
}

// This test uses the real clock, so it checks only lower bounds.
func TestPreciseTimer(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	timer := timeutil.NewSleeper(ctx, true)
	defer timer.Close()
	for _, d := range []time.Duration{-ms, 0, 150 * time.Microsecond, 3 * ms} {
		due := time.Now().Add(d)
		if !timer.Sleep(time.Until(due)) || time.Now().Before(due) {
			t.Errorf("a sleep of %v ended early", d)
		}
	}
	time.AfterFunc(ms, cancel)
	if timer.Sleep(time.Until(time.Now().Add(time.Minute))) {
		t.Error("canceling the context did not interrupt the sleep")
	}
}

// discardConn accepts every write at once.
type discardConn struct{ net.Conn }

func (discardConn) Write(b []byte) (int, error) { return len(b), nil }

func BenchmarkWriteWithoutDelay(b *testing.B) {
	n, err := New(transport.TCP(), "127.0.0.1:1")
	if err != nil {
		b.Fatal(err)
	}
	c, data := newConn(n, discardConn{}, "127.0.0.1:2"), make([]byte, 1024)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Write(data); err != nil {
			b.Fatal(err)
		}
	}
}

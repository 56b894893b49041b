package transport

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
)

func TestCallCarriesAllFields(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		var from Peer
		var got Request
		n2 := w.startNode("n2", func(c *Config) {
			c.Handler = func(p Peer, req Request, reply func(Response)) {
				from, got = p, req
				reply(Response{Status: StatusHandler + 3, Ring: 1 << 60, Payload: []byte("answer")})
				reply(Response{Payload: []byte("second")})
			}
		})
		n1 := w.startNode("n1")
		c := callAsync(n1, "n2:8099", Request{Kind: 250, Ring: 1<<63 + 1, Timeout: 1500 * time.Microsecond * 1000,
			Payload: []byte("question")})
		res := <-c
		if res.err != nil || res.Status != StatusHandler+3 || res.Ring != 1<<60 || string(res.Payload) != "answer" {
			t.Errorf("response %+v", res)
		}
		if want := (Peer{Node: "uuid-n1", Cluster: "c", Addr: "n1:8099", Member: true, Version: Protocol}); from != want {
			t.Errorf("peer %+v, want %+v", from, want)
		}
		// Connecting took four one-way trips of 1 ms, and the handler receives the remaining
		// timeout.
		if got.Timeout < 1494*time.Millisecond || got.Timeout > 1497*time.Millisecond {
			t.Errorf("timeout %v", got.Timeout)
		}
		got.Timeout = 0
		if want := (Request{Kind: 250, Ring: 1<<63 + 1, Payload: []byte("question")}); !reflect.DeepEqual(got, want) {
			t.Errorf("request %+v, want %+v", got, want)
		}
		synctest.Wait()
		if s := n2.Stats(); len(c) != 0 || s.InboundNow != 0 || s.FramesOut != 1 {
			t.Errorf("the second reply did something: %+v", s)
		}
	})
}

func TestResponsesOutOfOrder(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond, Jitter: time.Millisecond}}, func(w testEnv) {
		w.startNode("n2")
		n1 := w.startNode("n1")
		var wg sync.WaitGroup
		for i := range 64 {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(1, uint64(i)))
				for range 20 {
					delay := (time.Duration(rng.IntN(50)) * time.Millisecond).String()
					res := callSync(n1, "n2:8099", Request{Kind: delayedKind, Payload: []byte(delay)})
					if res.err != nil || string(res.Payload) != delay {
						t.Errorf("%v %q, want %q", res.err, res.Payload, delay)
					}
				}
			})
		}
		wg.Wait()
		if s := n1.Stats(); s.Responses != 64*20 || s.Dials != 1 || s.InFlight != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestFramesCoalesce(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		w.startNode("n2")
		n1 := w.startNode("n1")
		var calls []<-chan callResult
		for i := range 200 { // All calls wait for the connection.
			calls = append(calls, callAsync(n1, "n2:8099", Request{Kind: echoKind, Payload: fmt.Append(nil, i)}))
		}
		for i, c := range calls {
			if res := <-c; res.err != nil || string(res.Payload) != fmt.Sprint(i) {
				t.Errorf("call %d: %q, %v", i, res.Payload, res.err)
			}
		}
		if s := n1.Stats(); s.FramesOut != 200 || s.Writes != 1 {
			t.Errorf("%d frames in %d writes", s.FramesOut, s.Writes)
		}
	})
}

func TestLargeMessages(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		small := func(c *Config) { c.MaxFrameBytes, c.MaxMessageBytes = 4<<10, 1<<20 }
		n2 := w.startNode("n2", small)
		n1 := w.startNode("n1")
		w.mustEcho(n1, "n2:8099")
		rng := rand.New(rand.NewPCG(1, 2))
		var wg sync.WaitGroup
		for _, size := range []int{0, 1, 4095, 4096, 4097, 8192, 100_000, 300_000, 1 << 20} {
			payload := make([]byte, size)
			for i := range payload {
				payload[i] = byte(rng.Uint32())
			}
			c := callAsync(n1, "n2:8099", Request{Kind: echoKind, Ring: uint64(size), Payload: payload})
			wg.Go(func() {
				if res := <-c; res.err != nil || !bytes.Equal(res.Payload, payload) || res.Ring != uint64(size) {
					t.Errorf("%d bytes: %d came back, %v", size, len(res.Payload), res.err)
				}
			})
		}
		wg.Wait()
		res := callSync(n1, "n2:8099", Request{Kind: echoKind, Payload: make([]byte, 1<<20+1)})
		if !errors.Is(res.err, ErrTooLarge) {
			t.Errorf("over the peer's limit: %v", res.err)
		}
		res = callSync(n2, "n1:8099", Request{Kind: echoKind, Payload: make([]byte, 1<<20+1)})
		if !errors.Is(res.err, ErrTooLarge) {
			t.Errorf("over the own limit: %v", res.err)
		}
	})
}

func TestOversizedResponseIsRefused(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		n2 := w.startNode("n2", func(c *Config) {
			c.Handler = func(_ Peer, _ Request, reply func(Response)) {
				reply(Response{Ring: 9, Payload: make([]byte, 1<<20+1)})
			}
		})
		n1 := w.startNode("n1", func(c *Config) { c.MaxMessageBytes = 1 << 20 })
		res := callSync(n1, "n2:8099", Request{Kind: echoKind})
		if res.err != nil || res.Status != StatusTooLarge || res.Ring != 9 || n2.Stats().OversizedResponses != 1 {
			t.Errorf("%+v", res)
		}
	})
}

// A small message overtakes large messages that are in flight.
func TestPartsInterleave(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		w.startNode("n2", func(c *Config) { c.MaxFrameBytes = 16 << 10 })
		n1 := w.startNode("n1", func(c *Config) { c.MaxFrameBytes = 16 << 10 })
		w.mustEcho(n1, "n2:8099")
		// With 64 KiB per one-way trip, each large call takes over 30 ms in each direction.
		var large []<-chan callResult
		for range 2 {
			large = append(large, callAsync(n1, "n2:8099", Request{Kind: echoKind, Payload: make([]byte, 2<<20)}))
		}
		for range 5 {
			res := callSync(n1, "n2:8099", Request{Kind: echoKind, Payload: []byte("small")})
			if res.err != nil || res.took > 10*time.Millisecond {
				t.Errorf("small call: %v after %v", res.err, res.took)
			}
		}
		for _, c := range large {
			if res := <-c; res.err != nil || len(res.Payload) != 2<<20 || res.took < 60*time.Millisecond {
				t.Errorf("large call: %v after %v", res.err, res.took)
			}
		}
	})
}

func TestTimeout(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		n2 := w.startNode("n2")
		n1 := w.startNode("n1")
		w.mustEcho(n1, "n2:8099")
		var wg sync.WaitGroup
		for _, ms := range []int{1000, 7, 3, 250, 251, 252, 253, 999, 1} {
			timeout := time.Duration(ms) * time.Millisecond
			c := callAsync(n1, "n2:8099", Request{Kind: ignoredKind, Timeout: timeout})
			wg.Go(func() {
				res := <-c
				if !errors.Is(res.err, ErrTimeout) || res.took < timeout || res.took > timeout+minSweepInterval {
					t.Errorf("timeout %v: %v after %v", timeout, res.err, res.took)
				}
			})
		}
		// A late response is ignored.
		late := callAsync(n1, "n2:8099", Request{Kind: delayedKind, Timeout: time.Millisecond, Payload: []byte("100ms")})
		if res := <-late; !errors.Is(res.err, ErrTimeout) {
			t.Errorf("late response: %v", res.err)
		}
		wg.Wait()
		w.mustEcho(n1, "n2:8099")
		if len(late) != 0 {
			t.Error("a second outcome")
		}
		if s := n1.Stats(); s.Timeouts != 10 || s.Dials != 1 || s.InFlight != 0 {
			t.Errorf("%+v", s)
		}
		synctest.Wait() // n2 updates its counter just after it has sent the response.
		if got := n2.Stats().InboundNow; got != 9 {
			t.Errorf("%d requests with the handler, want the 9 that it never answers", got)
		}
		for _, timeout := range []time.Duration{-1, 0} {
			var got error
			n1.Call("n2:8099", Request{Kind: echoKind, Timeout: timeout}, func(_ Response, err error) { got = err })
			if !errors.Is(got, ErrTimeout) {
				t.Errorf("timeout %v: %v", timeout, got)
			}
		}
	})
}

// The rest of a large request is not sent after its timeout.
func TestTimeoutAbortsLargeRequest(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: 10 * time.Millisecond}}, func(w testEnv) {
		n2 := w.startNode("n2")
		n1 := w.startNode("n1")
		w.mustEcho(n1, "n2:8099")
		before := n1.Stats().BytesOut
		res := callSync(n1, "n2:8099", Request{Kind: echoKind, Timeout: 100 * time.Millisecond,
			Payload: make([]byte, 64<<20)})
		if !errors.Is(res.err, ErrTimeout) {
			t.Error(res.err)
		}
		time.Sleep(time.Second)
		w.mustEcho(n1, "n2:8099")
		if sent := n1.Stats().BytesOut - before; sent > 4<<20 {
			t.Errorf("%d bytes sent", sent)
		}
		if s := n2.Stats(); s.Requests != 2 || s.Malformed != 0 {
			t.Errorf("%+v", s)
		}
		for _, l := range incomingLinks(n2) {
			if l.parts.buffered != 0 || len(l.parts.open) != 0 {
				t.Errorf("%d bytes, %d messages kept", l.parts.buffered, len(l.parts.open))
			}
		}
	})
}

func incomingLinks(t *Transport) (links []*link) {
	synctest.Wait() // Wait until the readers are idle.
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.mu.incoming {
		links = append(links, c.link)
	}
	return links
}

func TestBusyInFlight(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		w.startNode("n2")
		n1 := w.startNode("n1", func(c *Config) { c.MaxInFlight = 10 })
		for range 2 { // once while connecting, and once when connected
			var calls []<-chan callResult
			for range 10 {
				calls = append(calls, callAsync(n1, "n2:8099", Request{Kind: delayedKind, Payload: []byte("1s")}))
			}
			if res := callSync(n1, "n2:8099", Request{Kind: echoKind}); !errors.Is(res.err, ErrBusy) || res.took != 0 {
				t.Errorf("the 11th call: %v after %v", res.err, res.took)
			}
			for _, c := range calls {
				if res := <-c; res.err != nil {
					t.Error(res.err)
				}
			}
		}
	})
}

func TestBusyQueue(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		w.startNode("n2")
		n1 := w.startNode("n1", func(c *Config) {
			c.MaxFrameBytes, c.MaxQueuedBytes, c.MaxMessageBytes = 100_000, 1_000_000, 3_000_000
		})
		w.mustEcho(n1, "n2:8099")
		w.net.Pause("n2")
		try := func(size int) (taken int) {
			for {
				c := callAsync(n1, "n2:8099", Request{Kind: echoKind, Timeout: time.Second, Payload: make([]byte, size)})
				synctest.Wait()
				if len(c) == 1 {
					if res := <-c; !errors.Is(res.err, ErrBusy) {
						t.Errorf("queue full: %v", res.err)
					}
					return taken
				}
				taken++
			}
		}
		if got := try(50_000); got < 15 || got > 25 {
			t.Errorf("%d small messages taken", got)
		}
		if got := try(1_000_000); got != 3 {
			t.Errorf("%d large messages taken", got)
		}
		time.Sleep(time.Second + minSweepInterval)
		w.net.Resume("n2")
		w.mustEcho(n1, "n2:8099")
	})
}

func TestBusyInbound(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		n2 := w.startNode("n2", func(c *Config) { c.MaxInbound = 3 })
		n1 := w.startNode("n1")
		for range 3 {
			callAsync(n1, "n2:8099", Request{Kind: delayedKind, Payload: []byte("1s")})
		}
		res := callSync(n1, "n2:8099", Request{Kind: echoKind})
		if res.err != nil || res.Status != StatusBusy || n2.Stats().BusyResponses != 1 {
			t.Errorf("%+v", res)
		}
		time.Sleep(time.Second + time.Millisecond) // The delayed responses have been sent by then.
		w.mustEcho(n1, "n2:8099")
	})
}

// A peer that sends requests but never reads the responses cannot exhaust the memory.
func TestUnreadResponsesStopReading(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		n2 := w.startNode("n2", func(c *Config) {
			c.MaxFrameBytes, c.MaxQueuedBytes = 8<<10, 64<<10
			c.Handler = func(_ Peer, _ Request, reply func(Response)) { reply(Response{Payload: make([]byte, 8<<10)}) }
		})
		c := w.dialRaw("n2:8099")
		w.swapHellos(c, rawHello())
		c.SetWriteDeadline(time.Now().Add(time.Second))
		for id := uint64(1); ; id++ {
			if _, err := c.Write(encodeFrame(header{id: id, kind: 1}, make([]byte, 1000))); err != nil {
				break
			}
		}
		// The network's window, the queue and a few more responses, of 8 KiB each.
		if s := n2.Stats(); s.Requests < 8 || s.Requests > 40 {
			t.Errorf("%d requests taken", s.Requests)
		}
		time.Sleep(10 * time.Second)
		if s := n2.Stats(); s.Incoming != 0 {
			t.Error("the connection that makes no progress is still there")
		}
	})
}

func TestClientGoneMidRequest(t *testing.T) {
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		var reply func(Response)
		n2 := w.startNode("n2", func(c *Config) {
			c.Handler = func(_ Peer, _ Request, r func(Response)) { reply = r }
		})
		c := w.dialRaw("n2:8099")
		w.swapHellos(c, rawHello())
		half := encodeFrame(header{id: 2, kind: 1}, make([]byte, 1000))[:500]
		w.sendFrames(c, encodeFrame(header{id: 1, kind: 1}, nil), half)
		synctest.Wait()
		c.Close()
		synctest.Wait()
		if s := n2.Stats(); s.Incoming != 0 || s.InboundNow != 1 || s.Malformed != 0 {
			t.Errorf("%+v", s)
		}
		reply(Response{})
		if s := n2.Stats(); s.InboundNow != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestCloseDuringCalls(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		n2 := w.startNode("n2")
		n1 := w.startNode("n1")
		w.mustEcho(n1, "n2:8099")
		w.net.Cut("n1", "n4")
		var calls []<-chan callResult
		for _, addr := range []string{"n2:8099", "n3:8099", "n4:8099"} { // connected, connecting, and hanging in connect
			for range 5 {
				calls = append(calls, callAsync(n1, addr, Request{Kind: ignoredKind}))
			}
		}
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				if err := n1.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, c := range calls {
			if len(c) != 1 {
				t.Fatalf("%d outcomes after Close", len(c))
			}
			if res := <-c; !errors.Is(res.err, ErrClosed) {
				t.Error(res.err)
			}
		}
		if res := callSync(n1, "n2:8099", Request{Kind: echoKind}); !errors.Is(res.err, ErrClosed) {
			t.Errorf("call after Close: %v", res.err)
		}
		n1.SetCluster("d")
		time.Sleep(10 * time.Millisecond)
		if s := n2.Stats(); s.Incoming != 0 {
			t.Errorf("%+v", s)
		}
		w.startNode("n1") // The address is free again.
	})
}

// Under random network faults, each call completes exactly once and in time, and never gets another
// call's response.
func TestCallsUnderRandomFaults(t *testing.T) {
	for seed := range longtest.Sample[uint64](2, 8) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runRandomFaults(t, seed) })
	}
}

func runRandomFaults(t *testing.T, seed uint64) {
	cfg := memnet.Config{Seed: seed, Link: memnet.Link{
		Delay: time.Millisecond, Jitter: 2 * time.Millisecond, ResetEvery: 1 << 20, ResetOnHeal: 0.5,
	}}
	runWithNetwork(t, cfg, func(w testEnv) {
		names := []string{"n1", "n2", "n3"}
		var nodes []*Transport
		small := func(c *Config) {
			c.MaxFrameBytes, c.MaxMessageBytes, c.MaxInFlight = 4<<10, 1<<20, 50
			c.IdleTimeout = 2 * time.Second
		}
		for _, name := range names {
			nodes = append(nodes, w.startNode(name, small, forbidDuplicates(t)))
		}
		var answered, ended atomic.Int64
		var wg sync.WaitGroup
		for i := range 6 {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(seed, uint64(i)))
				for k := range 300 {
					payload := bytes.Repeat(fmt.Appendf(nil, "%d-%d ", i, k),
						1+rng.IntN(10)*rng.IntN(10)*rng.IntN(10)*10)
					timeout := time.Duration(1+rng.IntN(200)) * time.Millisecond
					callOnce(t, nodes[rng.IntN(3)], names[rng.IntN(3)], timeout, payload, func(err error) {
						ended.Add(1)
						if err == nil {
							answered.Add(1)
						}
					})
					time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
				}
			})
		}
		wg.Go(func() { injectFaults(w, rand.New(rand.NewPCG(seed, 99)), names, nodes) })
		wg.Wait()
		time.Sleep(10 * time.Second)
		if ended.Load() != 1800 || answered.Load() < 300 {
			t.Errorf("%d calls ended, %d answered", ended.Load(), answered.Load())
		}
		for i, n := range nodes {
			for j := range nodes {
				if i != j {
					w.mustEcho(n, names[j]+":8099")
				}
			}
			if s := n.Stats(); s.InFlight != 0 || s.InboundNow != 0 || s.Malformed != 0 {
				t.Errorf("%+v", s)
			}
		}
	})
}

// forbidDuplicates makes a node fail the test if it receives the same payload twice. Only mustEcho
// repeats its payload.
func forbidDuplicates(t *testing.T) func(*Config) {
	var received sync.Map

	return func(c *Config) {
		c.Handler = func(from Peer, req Request, reply func(Response)) {
			payload := string(req.Payload)
			_, isDuplicate := received.LoadOrStore(payload, true)
			if isDuplicate && payload != "hello" {
				t.Errorf("the request %.20q has arrived twice", payload)
			}

			serveTest(from, req, reply)
		}
	}
}

// callOnce makes a call, and checks that it completes exactly once, in time, and with its own
// response.
func callOnce(
	t *testing.T, from *Transport, to string, timeout time.Duration, payload []byte, ended func(error),
) {
	begin, once := time.Now(), new(atomic.Int32)
	from.Call(to+":8099", Request{Kind: echoKind, Timeout: timeout, Payload: payload}, func(res Response, err error) {
		if once.Add(1) != 1 {
			t.Error("two outcomes")
		}
		if took := time.Since(begin); took > timeout+minSweepInterval {
			t.Errorf("outcome after %v of %v", took, timeout)
		}
		if err == nil && res.Status != StatusOK {
			err = fmt.Errorf("status %d", res.Status)
		}
		if err == nil && !bytes.Equal(res.Payload, payload) {
			t.Errorf("a response of %d bytes to a request of %d", len(res.Payload), len(payload))
		}
		ended(err)
	})
}

// injectFaults cuts, resets and pauses connections and changes cluster UUIDs for a few seconds, and
// then removes all faults.
func injectFaults(w testEnv, rng *rand.Rand, names []string, nodes []*Transport) {
	for range 30 {
		a, b := names[rng.IntN(3)], names[rng.IntN(3)]
		switch rng.IntN(5) {
		case 0:
			w.net.Cut(a, b)
		case 1:
			w.net.HealAll()
		case 2:
			w.net.Reset(a, b)
		case 3:
			w.net.Pause(a)
			time.Sleep(time.Duration(rng.IntN(100)) * time.Millisecond)
			w.net.Resume(a)
		case 4:
			nodes[rng.IntN(3)].SetCluster([]string{"c", "c", "d"}[rng.IntN(3)])
		}
		time.Sleep(time.Duration(rng.IntN(200)) * time.Millisecond)
	}
	w.net.HealAll()
	for _, n := range nodes {
		n.SetCluster("c")
	}
}

func TestConfigErrors(t *testing.T) {
	_, err := New(Config{MaxFrameBytes: 1, MaxQueuedBytes: -1, Heartbeat: -1, Versions: VersionRange{3, 2}})
	if err == nil {
		t.Fatal("accepted")
	}
	for _, want := range []string{"listen address is required", "node uuid is required", "frame size of 1 bytes", "queue size of -1",
		"heartbeat interval -1",
		"versions 3-2"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in %q", want, err)
		}
	}
	runWithNetwork(t, memnet.Config{}, func(w testEnv) {
		w.startNode("n1")
		if _, err := New(Config{Network: w.net.Host("n1"), Listen: "n1:8099", Node: "x"}); err == nil ||
			!strings.Contains(err.Error(), "n1:8099") {
			t.Errorf("port taken: %v", err)
		}
	})
}

// A node with a pending request signals activity often enough to be distinguished from a node that
// is down, even after a long idle period.
func TestBusyNodeSignalsActivity(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		n1, _ := w.startNode("n1"), w.startNode("n2")
		w.mustEcho(n1, "n2:8099")
		time.Sleep(10 * time.Second)
		result := callAsync(n1, "n2:8099", Request{Kind: ignoredKind, Timeout: 5 * time.Second})
		time.Sleep(200 * time.Millisecond)
		for len(result) == 0 {
			if quiet := n1.SinceLastActivity("n2:8099"); quiet > 150*time.Millisecond {
				t.Fatalf("no activity for %v from a healthy node", quiet)
			}
			time.Sleep(7 * time.Millisecond)
		}
	})
}

// Ordinary heartbeats do not count as activity, because a node that receives nothing sends them
// too.
func TestIdleHeartbeatsAreNotActivity(t *testing.T) {
	runWithNetwork(t, memnet.Config{Link: memnet.Link{Delay: time.Millisecond}}, func(w testEnv) {
		n1, _ := w.startNode("n1"), w.startNode("n2")
		w.mustEcho(n1, "n2:8099")
		for range 500 {
			before := n1.SinceLastActivity("n2:8099")
			time.Sleep(10 * time.Millisecond)
			if now := n1.SinceLastActivity("n2:8099"); now < before {
				t.Fatalf("the time since the last activity fell from %v to %v without any request", before, now)
			}
		}
	})
}

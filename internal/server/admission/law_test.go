package admission_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/admission"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/rawhttp"
)

// useHTTP sends the world's requests through a real server and router, with the given control.
func (w *world) useHTTP(t *testing.T, control *admission.Controller) {
	router := web.NewRouter(web.Config{Admission: control, WasInterrupted: func() bool { return false }})
	router.Add(web.Route{Method: "PUT", Path: "/keys/{key}", Op: web.OpPut, Permission: web.Public,
		Handler: func(c *web.Context, _ *http.Request) *web.Error {
			w.work(unitCost)
			c.Send(http.StatusNoContent)
			return nil
		}})

	network := memnet.New(memnet.Config{Link: memnet.Link{Delay: ms / 5}})
	listener, err := network.Host("10.0.0.1").Listen("10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	rawhttp.Serve(t, httpserver.New(router, httpserver.Config{}), httpserver.NewListener(listener, 0))

	transport := &http.Transport{MaxIdleConnsPerHost: 1000, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return network.Host("10.0.0.2").Dial(ctx, addr)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	w.send = func(j job) error { return putOverHTTP(&http.Client{Transport: transport, Timeout: j.timeout}) }
}

func putOverHTTP(client *http.Client) error {
	request, err := http.NewRequest("PUT", fmt.Sprint("http://10.0.0.1/keys/", rand.Int()), strings.NewReader("v"))
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return errTimeout
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusNoContent {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}

func TestOverloadedServerKeepsServingAndRecovers(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.useHTTP(t, w.control)
		w.offer(put, 2*capacity, 4)
		during := w.offer(put, 2*capacity, 5)
		w.offer(put, capacity/2, 1)
		after := w.offer(put, capacity/2, 1)
		w.requests.Wait()

		during.wantServed(t, 5*capacity*8/10, 500*ms)
		after.wantAllServed(t, "after the overload", 10*ms)
	})
}

func TestVeryShortTimeoutsProveAnOverload(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.useHTTP(t, w.control)
		w.offer(put.withTimeout(220*ms), 2*capacity, 2)
		during := w.offer(put.withTimeout(220*ms), 2*capacity, 1)
		w.requests.Wait()

		during.wantServed(t, capacity*8/10, 220*ms)
	})
}

// This shows that the machine of these tests needs the admission control.
func TestServerCollapsesWithoutAdmissionControl(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.useHTTP(t, nil)
		w.offer(put, 2*capacity, 2)
		after := w.offer(put, capacity/2, 1)
		w.requests.Wait()

		if len(after.served) > 0 {
			t.Errorf("%d requests were served", len(after.served))
		}
	})
}

func TestLawHoldsForOtherLoadsAndClients(t *testing.T) {
	for name, c := range map[string]struct {
		rate                    int
		roundTrip, timeout, p99 time.Duration
	}{
		"slight excess":      {capacity * 12 / 10, 0, time.Second, 500 * ms},
		"fourfold load":      {capacity * 4, 0, time.Second, 500 * ms},
		"short timeout":      {capacity * 2, 0, 300 * ms, 300 * ms},
		"clients never quit": {capacity * 3, 0, time.Hour, 500 * ms},
		"distant owners":     {capacity * 2, 100 * ms, 2 * time.Second, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, c.roundTrip, func(t *testing.T, w *world) {
				j := put.withTimeout(c.timeout)
				w.offer(j, c.rate, 8)
				during := w.offer(j, c.rate, 10)
				w.offer(j, capacity/2, 2)
				after := w.offer(j, capacity/2, 1)
				w.requests.Wait()

				during.wantServed(t, 10*capacity*8/10, c.p99)
				after.wantAllServed(t, "after the overload", 2*c.roundTrip+10*ms)
			})
		})
	}
}

func TestClientsThatWaitAreNeverRefused(t *testing.T) {
	for name, disturb := range map[string]func(*world){
		"alone":                       func(*world) {},
		"one impatient client":        func(w *world) { w.offer(put.withTimeout(260*ms), 4, 6) },
		"a burst":                     func(w *world) { w.startCrowd(put.withTimeout(time.Minute), 2000, 0, ms) },
		"a program that exits":        func(w *world) { w.startCrowd(put.withTimeout(1500*ms), 1000, 0, ms) },
		"a program that exits slowly": func(w *world) { w.offer(put.withTimeout(1500*ms), 1000, 1) },
		"hedged requests":             func(w *world) { w.offer(job{kind: admission.Write, cancelsAfter: 20 * ms}, 200, 6) },
		"a busy machine":              func(w *world) { w.work(3 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				crowd := w.startCrowd(put.withTimeout(15*time.Second), 1000, 0, 10*time.Second)
				time.Sleep(3 * time.Second)
				disturb(w)
				w.requests.Wait()

				crowd.wantAllServed(t, "the crowd", 7*time.Second)
			})
		})
	}
}

// Each refusal makes a waiting client send its next request, which looks like a lasting excess.
func TestCrowdDoesNotProlongRefusals(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		crowd := w.startCrowd(put.withTimeout(2*time.Second), 300, 8*time.Second, 15*time.Second)
		spike := w.offer(put, 2*capacity, 3)
		w.requests.Wait()

		if spike.refused == 0 {
			t.Error("the spike has caused no refusal")
		}
		crowd.wantAllServed(t, "five seconds after the spike", time.Second)
	})
}

func TestOverloadThatReturnsFindsALowLimit(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, 2*capacity, 5)
		w.offer(put, capacity/2, 4)
		again := w.offer(put, 2*capacity, 3)
		w.requests.Wait()

		again.wantServed(t, 3*capacity*8/10, 500*ms)
	})
}

// A disk whose syncs have become slow needs more concurrent requests for the same capacity.
func TestLowLimitDoesNotProlongRefusals(t *testing.T) {
	for _, latency := range []time.Duration{120 * ms, 300 * ms} {
		runWorld(t, 0, func(t *testing.T, w *world) {
			w.offer(put, capacity/2, 1)
			w.offer(put, 2*capacity, 3)
			w.setLatency(latency)
			w.offer(put, capacity*9/10, 7)
			after := w.offer(put, capacity*9/10, 2)
			w.requests.Wait()

			after.wantAllServed(t, "below the capacity", latency+50*ms)
		})
	}
}

func TestHeavyWorkLimitsOnlyItself(t *testing.T) {
	for name, heavy := range map[string]job{
		"puts of a hot key":  {kind: admission.Write, key: 1, cost: 3 * unitCost},
		"a hot counter":      {kind: admission.Write, key: 1, cost: unitCost},
		"reads of a hot key": {kind: admission.Read, key: 1, cost: unitCost},
		"batches":            {kind: admission.Batch, cost: 15 * unitCost},
		"scans":              {kind: admission.Scan, cost: 5 * unitCost},
		"handshakes":         {kind: admission.Connection, cost: 2 * unitCost},
	} {
		heavyCapacity := int(time.Second / heavy.cost)
		patience := []bool{false, true}
		if heavy.cost == unitCost {
			patience = []bool{false} // See TestCounterThatTakesItsLoadDoesNotWait.
		}
		for _, isPatient := range patience {
			t.Run(fmt.Sprint(name, ", patient=", isPatient), func(t *testing.T) {
				runWorld(t, 0, func(t *testing.T, w *world) {
					w.offer(put, 25, 1)
					var load *tally
					if isPatient {
						load = w.startCrowd(heavy.withTimeout(time.Minute), heavyCapacity, 0, 12*time.Second)
					} else {
						w.requests.Go(func() { load = w.offer(heavy.withTimeout(2*time.Second), 2*heavyCapacity, 12) })
					}
					w.offer(put, 25, 3)
					light := w.offer(put, 25, 9)
					w.requests.Wait()

					light.wantAllServed(t, "other keys", 100*ms)
					if len(load.served) < 12*heavyCapacity*7/10 || isPatient == (load.refused > 0) {
						t.Errorf("of the heavy work, %d requests were served and %d refused", len(load.served), load.refused)
					}
				})
			})
		}
	}
}

func TestCounterThatTakesItsLoadDoesNotWait(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, 25, 1)
		w.startCrowd(job{kind: admission.Write, key: 1, cost: unitCost, timeout: time.Second}, 160, 0, 5*time.Second)
		w.offer(put, 25, 1)
		before := w.control.Stats()[admission.Write].Waits
		w.offer(put, 25, 4)

		if waits := w.control.Stats()[admission.Write].Waits - before; waits > 0 {
			t.Errorf("%d requests have waited", waits)
		}
	})
}

func TestDistanceIsNotOverload(t *testing.T) {
	for _, key := range []uint64{admission.NoKey, 1} {
		runWorld(t, 200*ms, func(t *testing.T, w *world) {
			crowd := w.startCrowd(job{kind: admission.Write, key: key, timeout: time.Second}, 2000, 0, 3*time.Second)
			w.requests.Wait()

			crowd.wantAllServed(t, "2,000 clients", 400*ms)
		})
	}
}

func TestFrozenPeerIsNotOverload(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		var stuck *tally
		w.requests.Go(func() {
			stuck = w.offer(job{kind: admission.Write, hangs: 3 * time.Second, timeout: time.Second}, 500, 6)
		})
		others := w.offer(put, 100, 6)
		w.requests.Wait()

		others.wantAllServed(t, "requests that do not need the peer", 10*ms)
		if stuck.refused > 0 {
			t.Errorf("%d requests that need the peer were refused", stuck.refused)
		}
	})
}

func TestQueueFreesConnectionsAtTheirLimit(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, capacity/2, 1)
		w.control.NoteConnLimit()
		if w.control.IsOverloaded() {
			t.Error("idle connections count as an overload")
		}

		w.offer(put.withTimeout(time.Hour), 2*capacity, 3)
		w.control.NoteConnLimit()
		if waiting := w.control.Stats()[admission.Write].Waiting; waiting > capacity/2 {
			t.Errorf("%d requests still hold their connections", waiting)
		}
	})
}

func TestOldConnectionsAreRefusedOnlyWhileClientsKeepGivingUp(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		abandon := func(interval time.Duration) {
			for range 200 {
				time.Sleep(interval)
				w.control.RefusesOldConn(time.Second, true)
			}
		}

		abandon(ms)
		if w.control.RefusesOldConn(time.Second, false) {
			t.Error("the connections from before a pause have caused a refusal")
		}
		abandon(10 * ms)
		if !w.control.RefusesOldConn(time.Second, false) || !w.control.HasRefusedConns(time.Second) {
			t.Error("a lasting backlog has caused no refusal")
		}
		time.Sleep(5 * time.Second)
		if w.control.RefusesOldConn(time.Second, false) || w.control.HasRefusedConns(time.Second) {
			t.Error("the refusals have not ended")
		}
	})
}

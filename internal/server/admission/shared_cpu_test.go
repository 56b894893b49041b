package admission_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/server/admission"
)

// Real lists, queries and batches share a processor instead of running in order. Under an excess,
// only the first few finish, and all others expire without leaving a sample. One goroutine makes
// every step of this model, so its results do not depend on the scheduler.

const (
	cpuStep = 5 * ms
	// Beyond handlerLimit, costly requests fail at once, as real lists do.
	handlerLimit = 264
)

// cpuRequest is a request that waits or runs on a sharedCPU.
type cpuRequest struct {
	job      // Its cost is the remaining work.
	sentAt   time.Time
	results  *tally
	ticket   admission.Ticket
	admitted chan error
}

func (r *cpuRequest) HasLeft() bool { return time.Since(r.sentAt) > r.timeout }

// sharedCPU divides its time equally between the running requests.
type sharedCPU struct {
	control  *admission.Controller
	leftover time.Duration // of expired requests, which the owners finish before other costly work
	waiting  []*cpuRequest
	running  []*cpuRequest
}

func (c *sharedCPU) send(j job, results *tally) {
	r := &cpuRequest{job: j, sentAt: time.Now(), results: results, admitted: make(chan error, 1)}
	c.waiting = append(c.waiting, r)

	request := admission.Request{Kind: j.kind, Client: r}
	err := c.control.TryStart(request, &r.ticket)
	if !errors.Is(err, admission.ErrMustWait) {
		r.admitted <- err
		return
	}

	go func() { r.admitted <- c.control.Wait(context.Background(), request, &r.ticket) }()
	synctest.Wait()
}

// leaveQueue reports whether the request's wait has ended.
func (c *sharedCPU) leaveQueue(r *cpuRequest) bool {
	if len(r.admitted) == 0 {
		return false
	}

	err := <-r.admitted
	switch {
	case r.HasLeft() && err != nil:
		r.results.timedOut++
	case err != nil:
		r.results.refused++
	case r.kind != admission.Write && len(c.running) >= handlerLimit:
		r.results.refused++
		r.finish(admission.Outcome{HasFailed: true})
	default:
		c.running = append(c.running, r)
	}
	return true
}

// work reports whether the request has ended.
func (c *sharedCPU) work(r *cpuRequest, cpuTime time.Duration) bool {
	if r.kind != admission.Write {
		wasted := min(c.leftover, cpuTime)
		c.leftover -= wasted
		cpuTime -= wasted
	}
	r.cost -= cpuTime

	switch {
	case r.HasLeft():
		c.leftover += max(0, r.cost) * 2 / 3 // Only the local third of the work is cancelled.
		r.results.timedOut++
		r.finish(admission.Outcome{HasFailed: true, HasExpired: true})
	case r.cost <= 0:
		r.results.served = append(r.results.served, time.Since(r.sentAt))
		r.finish(admission.Outcome{IsTypical: true})
	default:
		return false
	}
	return true
}

func (r *cpuRequest) finish(o admission.Outcome) {
	r.ticket.Finish(o)
	synctest.Wait()
}

func (c *sharedCPU) step() {
	c.waiting = slices.DeleteFunc(c.waiting, c.leaveQueue)
	time.Sleep(cpuStep)
	synctest.Wait()

	share := cpuStep / time.Duration(max(1, len(c.running)))
	c.running = slices.DeleteFunc(c.running, func(r *cpuRequest) bool { return c.work(r, share) })
}

// offer sends the heavy job at the given rate, and 20 puts per second.
func (c *sharedCPU) offer(heavy job, perSecond, seconds int) (ofHeavy, ofLight *tally) {
	light := job{kind: admission.Write, cost: ms, timeout: 2 * time.Second}
	ofHeavy = new(tally)
	ofLight = new(tally)

	sent := 0
	for passed := time.Duration(0); passed < time.Duration(seconds)*time.Second; passed += cpuStep {
		for ; sent < int(passed*time.Duration(perSecond)/time.Second); sent++ {
			c.send(heavy, ofHeavy)
		}
		if passed%(50*ms) == 0 {
			c.send(light, ofLight)
		}
		c.step()
	}
	return ofHeavy, ofLight
}

func TestThreefoldCostlyWorkKeepsItsCapacity(t *testing.T) {
	for name, heavy := range map[string]job{
		"short lists":       {kind: admission.Scan, cost: 20 * ms, timeout: 2 * time.Second},
		"impatient queries": {kind: admission.Scan, cost: 40 * ms, timeout: time.Second},
		"batches":           {kind: admission.Batch, cost: 40 * ms, timeout: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				cpu := sharedCPU{control: w.control}
				possible := int(time.Second / heavy.cost)

				cpu.offer(heavy, possible*3/4, 2)
				cpu.offer(heavy, 3*possible, 5)
				during, puts := cpu.offer(heavy, 3*possible, 10)
				for len(cpu.waiting)+len(cpu.running) > 0 {
					cpu.step()
				}

				during.wantServed(t, 10*possible*8/10, heavy.timeout)
				puts.wantAllServed(t, "single keys", 50*ms)
			})
		})
	}
}

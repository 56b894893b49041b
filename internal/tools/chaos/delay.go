package chaos

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
)

// Delay is the latency of one direction of a link. The zero value adds no latency.
type Delay struct {
	Mean   time.Duration `json:"mean"`
	Jitter time.Duration `json:"jitter,omitempty"` // each write is delayed by Mean-Jitter to Mean+Jitter
}

// sample maps a number from 0 to 1 onto the range of the delay.
func (d Delay) sample(random float64) time.Duration {
	return d.Mean + time.Duration((2*random-1)*float64(d.Jitter))
}

// deliveryTime returns when data that is written now must be delivered.
func (d Delay) deliveryTime() time.Time { return time.Now().Add(d.sample(rand.Float64())) }

// drainTimeout is how long closing a network or a packet socket waits for delayed data to be delivered.
const drainTimeout = time.Second

// pumpGroup owns the goroutines that deliver delayed data, which are called pumps. A pump runs only
// while its queue is not empty, so timers are kept for reuse. There are never more timers than the
// largest number of pumps that have run at the same time.
type pumpGroup struct {
	precise bool            // see [timeutil.NewSleeper]
	ctx     context.Context // canceled when the pumps must discard their data and return
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	closed bool
	idle   []*timeutil.Sleeper
}

func newPumpGroup(precise bool) *pumpGroup {
	p := &pumpGroup{precise: precise}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// start runs pump, a function that delivers delayed data, in a new goroutine, and lends it a timer.
// After close, start does nothing and returns false.
func (p *pumpGroup) start(pump func(*timeutil.Sleeper)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	var t *timeutil.Sleeper
	if last := len(p.idle) - 1; last >= 0 {
		t, p.idle = p.idle[last], p.idle[:last]
	} else {
		t = timeutil.NewSleeper(p.ctx, p.precise)
	}
	p.running.Go(func() {
		pump(t)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.idle = append(p.idle, t)
	})
	return true
}

// close shuts down the goroutines that deliver delayed data. It prevents new goroutines from
// starting, and waits for the running ones. After drainTimeout it cancels them, which discards
// their data. Finally it closes their timers. It may be called more than once.
func (p *pumpGroup) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	limit := time.AfterFunc(drainTimeout, p.cancel)
	p.running.Wait()
	limit.Stop()

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.idle {
		t.Close()
	}
	p.idle = nil
	p.cancel()
}

// Package probe prints what Go's runtime usually leaves to chance. It compiles only with the overlay.
package probe

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"hash/maphash"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

var (
	seed     = flag.Uint64("seed", 0, "the seed of the runtime")
	hashSeed = maphash.MakeSeed()
	garbage  any
)

func TestOutsideBubble(*testing.T) { fmt.Println(rand.Uint64()) }

func TestInsideBubble(t *testing.T) {
	// The noise differs in each run. It shifts addresses, collections and real time.
	noise := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0))
	events := sha256.New()

	runtime.SimSeed(*seed)
	synctest.Test(t, func(t *testing.T) {
		fmt.Fprintln(events, os.Getpid(), maphash.String(hashSeed, "text"))
		iterateMaps(events)

		var workers sync.WaitGroup
		for worker := range 8 {
			workers.Go(func() {
				for range 100 {
					garbage = make([]byte, noise.IntN(1<<20))
					fmt.Fprintln(events, worker, raceTimers(noise), usePool(t, noise))
				}
			})
		}
		workers.Wait()
	})

	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	if memory.NumGC == 0 {
		t.Error("no garbage was collected")
	}
	fmt.Printf("%x\n", events.Sum(nil))
}

// iterateMaps uses more keys than fit into one of Go's usual tables.
func iterateMaps(events io.Writer) {
	byText := map[string]int{}
	byAddress := map[struct{ p *int }]int{}
	for i := range 2000 {
		byText[fmt.Sprint(i)] = i
		byAddress[struct{ p *int }{&i}] = i
	}

	for _, i := range byText {
		fmt.Fprintln(events, i)
	}
	for _, i := range byAddress {
		fmt.Fprintln(events, i)
	}
}

// raceTimers reports which of two simultaneous timers wins.
func raceTimers(noise *rand.Rand) string {
	first := time.After(time.Second)
	for range noise.IntN(100) {
		garbage = make(chan time.Time, 1)
	}
	second := time.After(time.Second)

	select {
	case <-first:
		return "first"
	case <-second:
		return "second"
	}
}

var (
	mu   sync.Mutex
	pool = sync.Pool{New: func() any { return rand.Int() }}
)

// usePool returns a pooled value. It yields and makes a slow system call while it holds a mutex.
func usePool(t *testing.T, noise *rand.Rand) any {
	value := pool.Get()
	defer pool.Put(value)

	mu.Lock()
	defer mu.Unlock()
	runtime.Gosched()

	pause := unix.NsecToTimeval(noise.Int64N(300_000))
	if _, err := unix.Select(0, nil, nil, nil, &pause); err != nil && err != unix.EINTR {
		t.Error(err)
	}
	return value
}

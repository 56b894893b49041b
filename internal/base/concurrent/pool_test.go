package concurrent

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoolReusesABoundedNumberOfGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		defer p.Close() // synctest fails the test if a goroutine remains.
		for range 10 {
			p.Go(func() {})
			synctest.Wait()
		}
		if len(p.idle) != 1 {
			t.Errorf("consecutive tasks used %d goroutines, want 1", len(p.idle))
		}
		var started atomic.Int64
		release := make(chan struct{})
		for range 3 * maxIdle {
			p.Go(func() {
				started.Add(1)
				<-release
			})
		}
		synctest.Wait()
		if n := started.Load(); n != 3*maxIdle {
			t.Errorf("%d tasks run at once, want %d", n, 3*maxIdle)
		}
		close(release)
		synctest.Wait()
		if len(p.idle) != maxIdle {
			t.Errorf("%d goroutines remain after a burst, want %d", len(p.idle), maxIdle)
		}
	})
}

func TestPoolCloseWaitsForTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		var finished atomic.Bool
		p.Go(func() {
			time.Sleep(time.Second)
			finished.Store(true)
		})
		p.Close()
		if !finished.Load() {
			t.Error("Close returned while a task was running")
		}
		p.Close()
	})
}

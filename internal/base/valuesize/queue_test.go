package valuesize

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const limit = 1 << 20

func TestLargeValuesEnterInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue(limit)
		start := time.Now()
		sizes := []int64{limit / 2, 3 * limit, limit / 2, limit / 2, MaxSmall}
		waits := make([]time.Duration, len(sizes))

		var values sync.WaitGroup
		for i, size := range sizes {
			values.Go(func() {
				if !q.Enter(t.Context(), size, time.Minute) {
					t.Errorf("value %d got no turn", i)
					return
				}
				waits[i] = time.Since(start)
				time.Sleep(time.Second)
				q.Leave(size)
			})
			synctest.Wait()
		}
		values.Wait()

		if want := []time.Duration{0, time.Second, 2 * time.Second, 2 * time.Second, 0}; !slices.Equal(waits, want) {
			t.Errorf("the values waited for %v, want %v", waits, want)
		}
	})
}

func TestWaitIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue(limit)
		q.TryEnter(limit)

		for timeout, want := range map[time.Duration]time.Duration{2 * time.Second: time.Second, time.Hour: maxWait} {
			start := time.Now()
			if entered := q.Enter(t.Context(), limit, timeout); entered || time.Since(start) != want {
				t.Errorf("with a timeout of %v, Enter returned %v after %v", timeout, entered, time.Since(start))
			}
		}
	})
}

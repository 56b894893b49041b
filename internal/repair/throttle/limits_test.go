package throttle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The copy would take 100 s without a throttle.
func TestLargeValuesAreCopiedNearlyAtFullSpeed(t *testing.T) {
	const bytesPerSecond = 400 << 20
	for _, size := range []int{1 << 20, 16 << 20} {
		synctest.Test(t, func(t *testing.T) {
			th, start := New(Config{}), time.Now()
			for range 100 * bytesPerSecond / size {
				if err := th.Move(t.Context(), Cost(1, size)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Duration(size) * time.Second / bytesPerSecond)
			}
			t.Logf("values of %d MiB: %v", size>>20, time.Since(start))
			if time.Since(start) > 140*time.Second {
				t.Error("want at most 140 s")
			}
		})
	}
}

func TestLargeObjectPassesBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, start := New(Config{Ceiling: 1500}), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		if err := th.Wait(ctx, Cost(1, 64<<20)); err != nil || time.Since(start).Round(time.Second) != 4*time.Second {
			t.Errorf("%v after %v, want success after half of the time", err, time.Since(start))
		}
	})
}

func TestOperatorMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{})
		th.SetOperatorMinimum(200 << 20)
		simulateClients(th, 1, 3*time.Second, constantLatency(time.Millisecond))
		simulateClients(th, 1, time.Second, constantLatency(time.Second))
		start := time.Now()
		if err := th.Move(t.Context(), Cost(1, 100<<20)); err != nil || time.Since(start) > time.Second/2 {
			t.Errorf("100 MiB with slow clients: %v after %v", err, time.Since(start))
		}
		if th.SetOperatorMinimum(0); th.Rate() != 1500 {
			t.Errorf("%v objects/s without the minimum", th.Rate())
		}
	})
}

func TestCompactionAloneRaisesTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, bytesPerSecond := New(Config{}), 0.0
		for range 30_000 {
			th.RecordLatency(time.Millisecond)
			bytesPerSecond = th.ChargeCompacted(int(bytesPerSecond / 1000))
			time.Sleep(time.Millisecond)
		}
		if bytesPerSecond < 200<<20 {
			t.Errorf("%v bytes per second after 30 s with undisturbed clients", bytesPerSecond)
		}
	})
}

func TestCosts(t *testing.T) {
	for _, c := range []struct{ objects, bytes, cost, scanCost int }{
		{0, 0, 0, 0}, {256, 256 << 10, 256, 16}, {1, 100, 1, 1}, {1, 16 << 20, 4096, 1024}, {3, 256 << 10, 64, 16}, {1, 4097, 2, 1}, {17, 17, 17, 2},
	} {
		if cost, scan := Cost(c.objects, c.bytes), ScanCost(c.objects, c.bytes); cost != c.cost || scan != c.scanCost {
			t.Errorf("%+v: got %d and %d", c, cost, scan)
		}
	}
}

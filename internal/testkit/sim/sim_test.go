package sim

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// regressions are seeds that once found a bug; each says which.
var regressions = []struct {
	seed  uint64
	found string
}{
	{5, "a node that was cut off stored a write, its client repeated it elsewhere, and when the nodes met it was there again beside what had replaced it"},
	{9, "the same where two nodes have each key"},
	{616, "a hint was given up when the owner had it in memory only"},
	{5007, "a bucket's first write came while its n_val changed, and was on nodes that did not own it any more"},
}

func history(t *testing.T, seed uint64) (out Outcome) {
	t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { out = Run(t, seed) })
	})
	return out
}

func TestRegressions(t *testing.T) {
	for _, r := range regressions {
		history(t, r.seed)
	}
}

// minHistories is how many histories TestHistories runs where that is possible in twice its time.
const minHistories = 25

// TestHistories runs new seeds for CARTWHEEL_SIM_FOR (default 10 s), as many as CARTWHEEL_SIM_HISTORIES says, or the one of
// CARTWHEEL_SIM_SEED. On a slow machine it takes up to twice as long, and says so if even that is
// not enough for minHistories.
func TestHistories(t *testing.T) {
	if text := os.Getenv("CARTWHEEL_SIM_SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("CARTWHEEL_SIM_SEED=%s is no number", text)
		}
		history(t, seed)
		return
	}
	budget, least := 10*time.Second, 0
	if text := os.Getenv("CARTWHEEL_SIM_FOR"); text != "" {
		var err error
		if budget, err = time.ParseDuration(text); err != nil {
			t.Fatalf("CARTWHEEL_SIM_FOR=%s is no duration", text)
		}
		least = minHistories
	}
	if testing.Short() {
		t.Skip("simulated histories take their time; not with -short")
	}
	first, step := uint64(time.Now().UnixNano())&^1, uint64(1)
	if os.Getenv("CARTWHEEL_SIM_REAPING") != "" {
		first, step = first/6*6+1, 6 // only the histories that reap, and are not about recovery
	}
	if os.Getenv("CARTWHEEL_SIM_RECOVERY") != "" {
		first, step = first/3*3, 3
	}
	t.Logf("first seed %d", first)
	began := time.Now()
	enough := func(histories int64) bool {
		took := time.Since(began)
		return took > budget && (histories >= int64(least) || took > 2*budget)
	}
	if text := os.Getenv("CARTWHEEL_SIM_HISTORIES"); text != "" {
		wanted, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			t.Fatalf("CARTWHEEL_SIM_HISTORIES=%s is no number", text)
		}
		enough = func(histories int64) bool { return histories >= wanted }
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // little lives, and every store that opens leaves megabytes behind
	var next atomic.Int64
	var mu sync.Mutex
	var total Outcome // guarded by mu
	t.Run("workers", func(t *testing.T) {
		for w := range runtime.GOMAXPROCS(0) {
			t.Run(fmt.Sprint(w), func(t *testing.T) {
				t.Parallel()
				for {
					i := next.Add(1) - 1
					if enough(i) {
						next.Add(-1)
						return
					}
					out := history(t, first+step*uint64(i))
					mu.Lock()
					total.add(out)
					mu.Unlock()
				}
			})
		}
	})
	histories := fmt.Sprint(next.Load())
	if next.Load() < int64(least) {
		histories += fmt.Sprintf(", fewer than the %d wanted: this machine is slow", least)
	}
	t.Attr("histories", histories)
	t.Logf("%s from seed %d: %v", histories, first, total)
	if total.Acknowledged == 0 || step != 3 && (total.Compared == 0 || total.Listed <= total.NotListed/10) || total.Repeated == 0 && step == 1 {
		t.Error("no write was acknowledged or repeated in any history, no read came after one, or hardly a list was complete: nothing was tried")
	}
	if next.Load() >= 10 && total.Work.Reaped == 0 {
		t.Error("no record was reaped in any history")
	}
}

package web

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/base/valuesize"
)

func TestAdmissionRules(t *testing.T) {
	const large, ordinary = valuesize.MaxLimit, valuesize.MaxOrdinary
	var (
		download  = change{wanted: claim{bytes: large}}
		lookup    = change{wanted: claim{bytes: large, use: forLookup}}
		short     = change{wanted: claim{bytes: ordinary}}
		overtaker = claim{bytes: large, use: forLookup, hasOvertaken: true}

		roomy = usage{maxLongBytes: 2 * large, longBytes: large}
		full  = usage{maxLongBytes: 2 * large, longBytes: large + 1}

		nobody    = waitersAhead{}
		downloads = waitersAhead{hasDownload: true}
		blocked   = waitersAhead{missing: large + 2}
	)
	for name, test := range map[string]struct {
		usage  usage
		change change
		ahead  waitersAhead
		want   decision
	}{
		"a download just fits":          {roomy, download, nobody, admit},
		"the share is full":             {full, download, nobody, awaitShare},
		"the budget has no share":       {usage{longBytes: large}, download, nobody, admit},
		"kept memory fills the share":   {usage{maxLongBytes: large, longBytes: large, keptBytes: large}, download, nobody, admit},
		"downloads keep their order":    {roomy, download, downloads, awaitShare},
		"a download grows":              {roomy, change{download.wanted, claim{bytes: 2 * large}}, nobody, admit},
		"a download keeps its size":     {full, change{download.wanted, download.wanted}, downloads, admit},
		"a lookup passes downloads":     {full, lookup, downloads, admit},
		"a short one passes downloads":  {full, short, downloads, admit},
		"one byte is missing":           {usage{}, change{wanted: claim{bytes: large + 1}}, nobody, awaitMemory},
		"a download does not overtake":  {roomy, download, blocked, awaitMemory},
		"nor does a slow upload":        {usage{}, change{wanted: claim{bytes: 1, use: forSlowUpload}}, blocked, awaitMemory},
		"a short one overtakes":         {usage{overtakingBytes: 1}, short, blocked, admitOutOfOrder},
		"overtakers are the obstacle":   {usage{overtakingBytes: 2}, short, blocked, awaitMemory},
		"a lookup becomes a download":   {roomy, change{lookup.wanted, download.wanted}, blocked, admit},
		"an overtaker does not":         {roomy, change{overtaker, download.wanted}, blocked, awaitMemory},
		"an overtaker frees its memory": {full, change{held: overtaker}, blocked, admit},
	} {
		if got := test.usage.decide(test.change, test.ahead, large); got != test.want {
			t.Errorf("%s: got decision %d, want %d", name, got, test.want)
		}
	}
}

// forEachBudget runs a test with both budgets of the smallest and the largest node. The test must
// release all memory.
func forEachBudget(t *testing.T, test func(t *testing.T, b *Budget)) {
	for _, memory := range []int64{256 << 20, 4 << 30} {
		sizes := memlimit.Divide(memory)
		rt := NewRouter(Config{MaxBodyBytes: sizes.Bodies, MaxResponseBytes: sizes.Responses})
		for _, b := range []*Budget{&rt.BodyBudget, &rt.ResponseBudget} {
			initial := b.usage
			synctest.Test(t, func(t *testing.T) { test(t, b) })
			if b.Used() != 0 || b.usage != initial || b.waiters != (waitersAhead{}) {
				t.Errorf("%d of %d bytes are still used: %+v, %+v", b.Used(), b.limit, b.usage, b.waiters)
			}
		}
	}
}

func TestAdmissionStaysWithinTheBudget(t *testing.T) {
	sizes := []int64{100_000, valuesize.DefaultLimit, 3_000_000, valuesize.MaxLimit, 2 * valuesize.MaxLimit}
	forEachBudget(t, func(t *testing.T, b *Budget) {
		var held atomic.Int64
		hold := func(n int64, d time.Duration) {
			if total := held.Add(n); total > b.limit {
				t.Errorf("the requests hold %d of %d bytes", total, b.limit)
			}
			time.Sleep(d)
			held.Add(-n)
		}

		var clients sync.WaitGroup
		for client := range uint64(150) {
			clients.Go(func() {
				random := rand.New(rand.NewPCG(client, 0))
				for range 5 {
					r := b.NewReservation()
					if _, err := r.wait(t.Context(), sizes[random.IntN(len(sizes))], use(random.IntN(3)), time.Hour); err != nil {
						t.Error(err)
					}
					hold(r.Size(), time.Duration(1+random.IntN(1000))*time.Millisecond)
					r.Resize(sizes[random.IntN(len(sizes))])
					hold(r.Size(), time.Millisecond)
					r.Release()
				}
			})
		}
		clients.Wait()

		if b.waits.Load() == 0 {
			t.Errorf("the budget of %d bytes was never full", b.limit)
		}
	})
}

// The small requests start at different times, and together want twice the budget.
func TestAdmissionStarvesNoLargeRequest(t *testing.T) {
	const small, holdTime = valuesize.DefaultLimit, time.Second
	for name, request := range map[string]func(ctx context.Context, b *Budget){
		"reservations": func(ctx context.Context, b *Budget) {
			r := b.NewReservation()
			defer r.Release()
			if _, err := r.Wait(ctx, small, time.Hour); err == nil {
				time.Sleep(holdTime)
			}
		},
		"quotas": func(_ context.Context, b *Budget) {
			if b.Take(small) {
				defer b.Give(small)
			}
			time.Sleep(holdTime)
		},
	} {
		forEachBudget(t, func(t *testing.T, b *Budget) {
			var clients sync.WaitGroup
			defer clients.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()

			for range 2 * b.limit / small {
				clients.Go(func() {
					for ctx.Err() == nil {
						request(ctx, b)
					}
				})
				time.Sleep(time.Millisecond)
			}

			large := b.NewReservation()
			defer large.Release()
			if waited, err := large.Wait(ctx, valuesize.MaxLimit, 4*holdTime); err != nil || waited == 0 {
				t.Errorf("behind %s in a budget of %d bytes, the large request got %v after %v", name, b.limit, err, waited)
			}
		})
	}
}

func TestAdmissionLeavesRoomForALookup(t *testing.T) {
	limit := memlimit.Divide(256 << 20).Responses
	if share := downloadShare(limit); share < 3*valuesize.MaxLimit || limit-share < valuesize.MaxLimit+UncountedBytes {
		t.Errorf("downloads may hold %d of %d bytes", share, limit)
	}
}

// The first waiter needs the memory of a slow client, and then only that of an overtaker.
func TestAdmissionOvertakesUntilThatWouldStarve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(10)
		slow, early, late := b.NewReservation(), b.NewReservation(), b.NewReservation()
		slow.Resize(5)
		first := startWait(t.Context(), b, 9)
		if !early.Resize(2) {
			t.Error("a small request waits for a slow client")
		}

		slow.Release()
		if late.Resize(2) {
			t.Error("a further small request delays the first waiter")
		}

		early.Release()
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

// The response is already in memory, and cannot wait because the uploads have left no room for it.
func TestResponseThatCannotWaitUsesAnyFreeMemory(t *testing.T) {
	sizes := memlimit.Divide(256 << 20)
	rt := NewRouter(Config{MaxBodyBytes: sizes.Bodies, MaxResponseBytes: sizes.Responses})
	for range 3 {
		other := rt.NewMemory()
		if !other.Body.Resize(valuesize.MaxLimit) || !other.Response.Resize(valuesize.MaxLimit) {
			t.Fatal("the budgets do not hold three uploads and three downloads")
		}
	}

	m := rt.NewMemory()
	if !m.AwaitResponse(t.Context(), 2<<20) {
		t.Errorf("the response is refused while %d bytes are free", rt.ResponseBudget.free())
	}
	if m.AwaitResponse(t.Context(), 2*valuesize.MaxLimit) {
		t.Error("the response exceeds the budget")
	}
}

// The second waiter is nil, so the test panics if a short read looks beyond the first one.
func TestShortReadDoesNotVisitWaitingDownloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &NewRouter(Config{MaxResponseBytes: 24 << 20}).ResponseBudget
		downloads, short := b.NewReservation(), b.NewReservation()
		downloads.Resize(2 * valuesize.MaxLimit)
		first := startWait(t.Context(), b, valuesize.MaxLimit)

		b.queue = append(b.queue, nil)
		if !b.Take(100_000) || !short.Resize(100_000) {
			t.Fatal("a short read waits for downloads")
		}
		b.Give(100_000)
		short.Release()
		b.queue = b.queue[:1]

		downloads.Release()
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

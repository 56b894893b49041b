package web

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const smallestBodyBudget = 24 << 20

// startWait starts to wait for n bytes, and returns when the reservation has been granted or queued.
func startWait(ctx context.Context, b *Budget, n int64) chan error {
	result := make(chan error, 1)
	go func() {
		r := b.NewReservation()
		_, err := r.Wait(ctx, n, time.Minute)
		result <- err
	}()
	synctest.Wait()
	return result
}

func TestBudgetServesWaitersInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(10)
		b.Take(8)
		ctx, leave := context.WithCancel(t.Context())
		first := startWait(ctx, b, 5)
		second := startWait(t.Context(), b, 2)
		third := startWait(t.Context(), b, 8)
		fourth := startWait(t.Context(), b, 1)
		if late := b.NewReservation(); late.Resize(1) || b.Waiting() != 4 {
			t.Fatal("a request has overtaken the first waiter")
		}

		leave()
		if err := <-first; !errors.Is(err, context.Canceled) {
			t.Errorf("the waiter that has left got %v", err)
		}
		if err := <-second; err != nil {
			t.Errorf("the waiter behind it got %v", err)
		}

		b.Give(8)
		if err := <-third; err != nil {
			t.Errorf("the third waiter got %v", err)
		}
		if err := <-fourth; !errors.Is(err, ErrBudgetExhausted) || b.Used() != 10 || b.Waiting() != 0 {
			t.Errorf("the last waiter got %v, %d bytes are used, and %d requests wait", err, b.Used(), b.Waiting())
		}
	})
}

// readZeros reads a body of the given size, which pauses after each read, and then releases it.
func readZeros(t *testing.T, rt *Router, size, limit int64, isChunked bool) {
	r := httptest.NewRequest("PUT", "/", io.LimitReader(pausingZeros{}, size))
	if !isChunked {
		r.ContentLength = size
	}
	c := &Context{Op: OpPut, router: rt, ctx: t.Context(), Memory: rt.NewMemory()}
	defer c.Memory.Release()

	body, err := ReadBody(c, r, limit)
	if err != nil || int64(len(body)) != size {
		t.Errorf("read %d of %d bytes: %v", len(body), size, err)
	}
	if reserved := c.Memory.Body.Size(); size > UncountedBytes && reserved != size {
		t.Errorf("%d bytes are reserved for a body of %d bytes", reserved, size)
	}
}

type pausingZeros struct{}

func (pausingZeros) Read(p []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return len(p), nil
}

// A block of a backup can be larger than the whole budget.
func TestOversizedBodyNeedsNoEmptyBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := NewRouter(Config{MaxBodyBytes: smallestBodyBudget})
		rt.BodyBudget.Take(8_000_000)
		readZeros(t, rt, 32<<20, 128<<20, false)

		rt.BodyBudget.Give(8_000_000)
		if !rt.BodyBudget.Take(32<<20) || rt.BodyBudget.Take(32<<20) {
			t.Error("the budget must admit exactly one oversized object")
		}
	})
}

// The first steps of these uploads alone would fill the budget.
func TestGrowingUploadsDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := NewRouter(Config{MaxBodyBytes: smallestBodyBudget})
		var uploads sync.WaitGroup
		for range 100 {
			uploads.Go(func() { readZeros(t, rt, 300<<10, 8_000_000, false) })
		}
		uploads.Wait()
		if b := &rt.BodyBudget; b.Used() != 0 || b.keptBytes != 0 || b.waits.Load() == 0 {
			t.Errorf("%d bytes are used and %d are kept after %d waits", b.Used(), b.keptBytes, b.waits.Load())
		}
	})
}

func TestBodySizesAroundTheSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := NewRouter(Config{})
		for _, size := range []int64{0, 1, UncountedBytes, UncountedBytes + 1, maxStepBytes, maxStepBytes + 1} {
			readZeros(t, rt, size, maxStepBytes+1, false)
			readZeros(t, rt, size, maxStepBytes+1, true)
		}
	})
}

func TestReadAheadLeavesRoomForAnyWaiter(t *testing.T) {
	b := NewBudget(smallestBodyBudget)
	for range smallestBodyBudget >> 20 {
		ahead := b.NewReservation()
		ahead.ResizeAhead(1 << 20)
	}
	if used := b.Used(); used != smallestBodyBudget/3 {
		t.Errorf("%d bytes were read ahead", used)
	}
	if largest := b.NewReservation(); !largest.Resize(128 << 20) {
		t.Error("the largest object does not fit")
	}
}

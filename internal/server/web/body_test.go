package web

import (
	"io"
	"net/http/httptest"
	"testing"
)

// A rejected body holds no memory while the client sends the rest of it.
func TestRejectedBodyHoldsNoMemory(t *testing.T) {
	const limit = 4 * UncountedBytes
	for name, test := range map[string]struct {
		announced, sent int64
		room            int64
	}{
		"too long":                  {-1, 2 * limit, 1 << 30},
		"broken off":                {limit, limit - 1, 1 << 30},
		"budget exhausted":          {limit, limit, limit / 2},
		"budget exhausted, chunked": {-1, limit, limit / 2},
	} {
		a := NewRouter(Config{MaxBodyBytes: test.room})
		r := httptest.NewRequest("PUT", "/", io.LimitReader(zeros{}, test.sent))
		r.ContentLength = test.announced
		x := &Context{router: a, ctx: t.Context(), Memory: a.NewMemory()}
		if b, err := ReadBody(x, r, limit); err == nil || b != nil || x.unread == nil {
			t.Errorf("%s: %d bytes, %v", name, len(b), err)
		}
		if n := a.BodyBudget.used.Load(); n != 0 || x.Memory.Body.Size() != 0 {
			t.Errorf("%s: %d bytes are taken", name, n)
		}
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestOversizedObjectFillsASmallBudget(t *testing.T) {
	b := Budget{limit: OversizedBytes}
	if !b.Take(2*OversizedBytes) || b.Take(2*OversizedBytes) || b.Take(1) {
		t.Errorf("%d bytes are taken", b.used.Load())
	}
}

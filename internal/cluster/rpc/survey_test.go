package rpc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func TestSurveyWaitsOnlyForBusyMembers(t *testing.T) {
	r, err := ring.New(ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 1, Tokens: 1,
		Members: []ring.Member{{UUID: "a", Name: "a", Weight: 1, Status: ring.StatusMember}}})
	if err != nil {
		t.Fatal(err)
	}

	for name, test := range map[string]struct{ activeFor, respondsAfter, want time.Duration }{
		"frozen":        {0, time.Hour, time.Second},
		"busy":          {time.Hour, 3 * time.Second, 3 * time.Second},
		"freezes later": {1500 * time.Millisecond, time.Hour, 2500 * time.Millisecond},
		"hung":          {time.Hour, time.Hour, DefaultTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			v := &cluster.View{Ring: r, Quiet: func(int) time.Duration { return max(0, time.Since(start)-test.activeFor) }}
			results := Survey(t.Context(), v, []string{"a"}, time.Second, func(ctx context.Context, _ string) (None, error) {
				return None{}, timeutil.Sleep(ctx, test.respondsAfter)
			})

			shouldSucceed := test.want == test.respondsAfter
			if took := time.Since(start); took != test.want || (results[0].Err == nil) != shouldSucceed {
				t.Errorf("%s: got %v after %v, want the end after %v", name, results[0].Err, took, test.want)
			}
		})
	}
}

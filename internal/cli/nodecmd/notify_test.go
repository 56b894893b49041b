package nodecmd

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachStateIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		ready := func() error {
			if time.Since(start) < 10*time.Second {
				return errors.New("no ring\n1 of 3")
			}
			return nil
		}
		var sent []string
		reportStates(ctx, ready, func(state string) { sent = append(sent, state) })
		want := []string{"READY=1\nSTATUS=no ring; 1 of 3", "READY=1\nSTATUS=serving", "STOPPING=1\nSTATUS=stopping"}
		if !slices.Equal(sent, want) {
			t.Errorf("sent %q, want %q", sent, want)
		}
	})
}

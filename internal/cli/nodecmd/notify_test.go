package nodecmd

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestManagerHearsEachStateOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		ready := func() error {
			if time.Since(began) < 10*time.Second {
				return errors.New("no ring\n1 of 3")
			}
			return nil
		}
		var told []string
		tellStates(ctx, ready, func(state string) { told = append(told, state) })
		want := []string{"READY=1\nSTATUS=no ring; 1 of 3", "READY=1\nSTATUS=serving", "STOPPING=1\nSTATUS=stopping"}
		if !slices.Equal(told, want) {
			t.Errorf("told %q, want %q", told, want)
		}
	})
}

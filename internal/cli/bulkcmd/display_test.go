package bulkcmd

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/job"
)

func TestJobDisplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steps := []job.Progress{
			{Phase: "listing"},
			{Done: 10, Total: 100},
			{Done: 20, Total: 100, Retrying: errors.New("why")},
		}
		next := func() job.Progress {
			p := steps[0]
			steps = steps[1:]
			return p
		}

		var b bytes.Buffer
		stop := showJob(&b, next, func(p job.Progress) string { return fmt.Sprint(p.Done, " keys") })
		time.Sleep(3*output.LineInterval + time.Second)
		stop()

		if want := "0 keys (listing)\n10 keys, 10%\n20 keys, 20%, about 40s left, retrying: why\n"; b.String() != want {
			t.Errorf("got %q, want %q", b.String(), want)
		}
	})
}

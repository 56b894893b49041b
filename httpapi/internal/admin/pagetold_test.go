package admin

import (
	"strconv"
	"testing"
	"time"

	"cartwheel/internal/monitor/timeseries"
)

// A member whose clock was an hour ahead and is put right is shown at once. One that tells too much costs no memory.
func TestWhatIsHeard(t *testing.T) {
	var log timeseries.Log
	var m heard
	tell := func() {
		rows, events := log.Since(m.question().Since)
		m.hear(told{Rows: rows, Events: events})
	}
	now := time.Now().Add(-time.Minute)
	for i := range 20 {
		at := now.Add(time.Duration(i) * timeseries.Every)
		if i < 10 {
			at = at.Add(time.Hour)
		}
		log.Add(at, timeseries.Totals{Reads: int64(i)})
		tell()
	}
	if n := len(m.Rows); n != 10 {
		t.Errorf("%d rows since the clock is right, want 10", n)
	}
	for i := range 3 * mostHeard {
		m.hear(told{Rows: []timeseries.Row{{End: now.UnixMilli()}}, Events: []timeseries.Event{{Time: now.UnixMilli(), Text: strconv.Itoa(i)}}})
	}
	if len(m.Rows) != mostHeard || len(m.Events) != mostHeard {
		t.Errorf("%d rows and %d events", len(m.Rows), len(m.Events))
	}
}

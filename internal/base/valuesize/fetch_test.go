package valuesize

import (
	"testing"
	"time"
)

func TestPatience(t *testing.T) {
	const ms, minute = time.Millisecond, time.Minute
	for name, test := range map[string]struct {
		fetch Fetch
		want  time.Duration
	}{
		"just sent":     {Fetch{0, time.Hour, 0, minute}, 750 * ms},
		"no data yet":   {Fetch{700 * ms, time.Hour, 0, minute}, 50 * ms},
		"data arrives":  {Fetch{9000 * ms, 100 * ms, 0, minute}, 650 * ms},
		"stalled":       {Fetch{9000 * ms, 800 * ms, 0, minute}, 0},
		"distant":       {Fetch{9000 * ms, 800 * ms, 500 * ms, minute}, 2950 * ms},
		"short timeout": {Fetch{30 * ms, 0, 0, 100 * ms}, 20 * ms},
		"too slow":      {Fetch{minute, 0, 0, minute}, 0},
	} {
		if got := test.fetch.Patience(); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

package vclock

import (
	"testing"
	"time"
)

func TestOnlyATimedIDHasATime(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	timed := func(offset time.Duration) RequestID { return TimedRequestID(now.Add(offset), RequestID{15: 1}) }
	version7 := timed(0)
	version7[6] = 0x7c

	cases := map[string]struct {
		id   RequestID
		want int64
	}{
		"a right clock":             {timed(0), now.UnixMilli() - 2000},
		"a slow clock":              {timed(-time.Hour), now.UnixMilli() - 3_602_000},
		"a clock without a date":    {TimedRequestID(time.UnixMilli(5), RequestID{}), 1},
		"a clock within the margin": {timed(ClientClockMargin), now.UnixMilli()},
		"a clock beyond the margin": {timed(ClientClockMargin + time.Millisecond), 0},
		"a UUID of version 7":       {version7, 0},
		"no id":                     {RequestID{}, 0},
	}
	for name, test := range cases {
		if got := test.id.Since(now); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}

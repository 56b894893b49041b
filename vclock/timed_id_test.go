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
		id      RequestID
		want    int64
		isEarly bool
	}{
		"a right clock":             {id: timed(0), want: now.UnixMilli() - 2000},
		"a slow clock":              {id: timed(-time.Hour), want: now.UnixMilli() - 3_602_000},
		"a clock without a date":    {id: TimedRequestID(time.UnixMilli(5), RequestID{}), want: 1},
		"a clock within the margin": {id: timed(time.Second), want: now.UnixMilli() - 2000},
		"a clock beyond the margin": {id: timed(time.Second + time.Millisecond), want: now.UnixMilli() - 2000, isEarly: true},
		"a UUID of version 7":       {id: version7},
		"a random id":               {id: RequestID{0xff}},
		"no id":                     {},
	}
	for name, test := range cases {
		if got, isEarly := test.id.Since(now), test.id.IsEarly(now); got != test.want || isEarly != test.isEarly {
			t.Errorf("%s: got %d and %t, want %d and %t", name, got, isEarly, test.want, test.isEarly)
		}
	}
}

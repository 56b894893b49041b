package health

import (
	"cmp"
	"time"
)

// Lag is the number of seconds for which a replica in a zone is known to have been missing writes. It is a lower bound, except
// that a shorter time counts as one second. Zero means that the zone is in sync.
type Lag int64

// UnknownLag means that no missed write is known, but that the zone is not known to be in sync either.
const UnknownLag Lag = -1

func (l Lag) String() string {
	switch {
	case l < 0:
		return "unknown"
	case l == 0:
		return "none"
	}
	return "at least " + formatDuration(time.Duration(l)*time.Second)
}

// lagByZone returns the highest lag that any member reports for each zone. A zone is in sync only if every member says so,
// which a member that is down cannot do.
func lagByZone(members []Member) map[string]Lag {
	lags := map[string]Lag{}
	for _, m := range members {
		if m.Zone != "" {
			lags[m.Zone] = 0
		}
	}
	for _, m := range members {
		reported := cmp.Or(m.currentReport(), &Report{}).ZoneLag
		for zone, highest := range lags {
			if lag, ok := reported[zone]; lag > 0 {
				lags[zone] = max(highest, lag)
			} else if highest == 0 && (!ok || lag < 0) {
				lags[zone] = UnknownLag
			}
		}
	}
	return lags
}

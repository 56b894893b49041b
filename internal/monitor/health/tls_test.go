package health

import (
	"testing"
	"time"
)

func TestExpiryWarningScalesWithLifetime(t *testing.T) {
	const day = 24 * time.Hour
	end := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	later := end.Add(999 * day)
	for lifetime, notice := range map[time.Duration]time.Duration{time.Hour: 6 * time.Minute, 90 * day: 9 * day, 730 * day: 30 * day, 0: 30 * day} {
		var from time.Time // An older release reports no start.
		if lifetime > 0 {
			from = end.Add(-lifetime)
		}
		for _, report := range []TLS{
			{ValidFrom: from, Expires: end, AuthorityExpires: later},
			{Expires: later, AuthorityValidFrom: from, AuthorityExpires: end},
			{Expires: later, AuthorityExpires: later, HTTPValidFrom: from, HTTPExpires: end},
		} {
			before, after := report.Expiry("a", end.Add(-notice-time.Second)), report.Expiry("a", end.Add(-notice))
			if len(before) != 0 || len(after) != 1 {
				t.Errorf("lifetime %v: findings %v before the threshold, and %v after it", lifetime, before, after)
			}
		}
	}
}

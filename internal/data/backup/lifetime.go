package backup

import (
	"context"
	"math"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// longestLifetime returns the longest time from the write of one of o's values to its expiry.
func longestLifetime(o vclock.Object) (longest time.Duration) {
	for _, s := range o.Siblings {
		switch {
		case s.Deleted:
		case s.Expiry == 0:
			return math.MaxInt64
		default:
			longest = max(longest, time.UnixMilli(s.Expiry).Sub(s.Time.Wall()))
		}
	}
	return longest
}

// allowLifetimes prepares the buckets for the items, which keep their saved expiry whatever the
// buckets' ttl is now.
func (s *Service) allowLifetimes(ctx context.Context, itemsByMember [][]cluster.Item) error {
	for _, items := range itemsByMember {
		for _, item := range items {
			if err := s.cfg.Properties.AllowLifetime(ctx, item.Name, longestLifetime(item.Object)); err != nil {
				return err
			}
		}
	}
	return nil
}

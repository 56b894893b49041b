package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/client"
)

// A resumed load trusts the interrupted one. It skips that load's records, and the cluster takes the
// others that were stored for retries. If the bucket was dropped in between, or if this is another
// cluster, those keys stay without a value. The load therefore reads a sample of them at its end.

// sampledKeys is the number of keys that are sampled on each side of the resume point.
const sampledKeys = 16

// ErrEarlierRecordsMissing means that a resumed load has finished, but the bucket lacks records.
var ErrEarlierRecordsMissing = errors.New("the bucket may have been dropped since, or this may be another cluster; " +
	"unless those keys were meant to be deleted or to expire, load the whole input again with --replace and without --resume")

// resumeSample holds the keys on both sides of the resume point.
type resumeSample struct{ skipped, following []string }

// add offers the key of the record with the given number, from 1.
func (s *resumeSample) add(key string, number int64, from ResumePoint) {
	distance := max(1, from.records/sampledKeys)

	switch {
	case number <= from.records && number%distance == 0:
		s.skipped = append(s.skipped, key)
	case number > from.records && len(s.following) < sampledKeys:
		s.following = append(s.following, key)
	}
}

// checkSample returns an error if most of the keys on one side of the resume point have no value.
func (l *Loader) checkSample(ctx context.Context) error {
	sides := [][]string{l.sample.skipped}
	if l.Progress().Failed == 0 { // Otherwise a key may lack its value for a reason that the load reports.
		sides = append(sides, l.sample.following)
	}

	for _, keys := range sides {
		var readErr error
		missing := slices.DeleteFunc(slices.Clone(keys), func(key string) (hasValue bool) {
			_, err := l.Client.RiakAPI().Head(ctx, l.Bucket.Key(key), client.GetOptions{Quorum: l.storer.readQuorum()})
			if err != nil && !errors.Is(err, client.ErrNotFound) {
				readErr = err
			}
			return !errors.Is(err, client.ErrNotFound)
		})

		if 2*len(missing) > len(keys) {
			return fmt.Errorf("%d of %d sampled keys of the interrupted load have no value, such as %.*q; %w",
				len(missing), len(keys), maxKeyBytes, missing[0], ErrEarlierRecordsMissing)
		}
		if readErr != nil && !client.Denied(readErr) { // A token that may only write cannot check anything.
			return fmt.Errorf("check the records of the interrupted load: %w", readErr)
		}
	}
	return nil
}

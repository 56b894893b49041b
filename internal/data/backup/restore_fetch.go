package backup

import (
	"context"
	"slices"

	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

// fetchRange is like fetchReplicas for any number of entries. It continues beyond the first fetch
// only while the owners have none of the keys, which isEmpty reports.
func (r *pageRestore) fetchRange(
	ctx context.Context, sv *survey, n int, entries []archive.Entry,
) (replicas [][]vclock.Object, count int, isEmpty bool, err error) {
	fetchFrom := func(start int) ([][]vclock.Object, int, error) {
		end := min(start+archive.MaxEntries, len(entries))
		return r.fetchReplicas(ctx, sv, n, entries[start:end])
	}

	replicas, count, err = fetchFrom(0)
	if err != nil || !areAllMissing(replicas) {
		return replicas, count, false, err
	}

	for count < len(entries) {
		more, moreCount, err := fetchFrom(count)
		if err != nil {
			return nil, 0, false, err
		}
		if !areAllMissing(more) {
			break
		}

		for m := range replicas {
			if more[m] == nil || replicas[m] == nil { // The member has not responded to every fetch.
				replicas[m] = nil
			} else {
				replicas[m] = append(replicas[m][:count], more[m]...)
			}
		}
		count += moreCount
	}
	return replicas, count, true, nil
}

func areAllMissing(replicas [][]vclock.Object) bool {
	exists := func(o vclock.Object) bool { return !o.Missing() }
	return !slices.ContainsFunc(replicas, func(objects []vclock.Object) bool { return slices.ContainsFunc(objects, exists) })
}

// fetchReplicas fetches the entries' current objects from all readable owners. It excludes owners
// that fail from sv, and returns an error if too few remain. replicas is indexed by member, and is
// nil for members that were not read. Responses are limited in size, so only the first count
// entries have been fetched from every owner.
func (r *pageRestore) fetchReplicas(
	ctx context.Context, sv *survey, n int, entries []archive.Entry,
) (replicas [][]vclock.Object, count int, err error) {
	q := peerRequest{partition: sv.partition}
	for _, e := range entries {
		version := objectVersion{e.Name, e.Object.Digest()}
		if register.Is(e.Object) { // Two histories can use one ballot, and so one digest, for different states.
			version.digest = 0
		}
		q.versions = append(q.versions, version)
	}
	decode := func(b []byte) ([]vclock.Object, error) { return decodeFetchResponse(b, entries) }
	for { // Each retry excludes at least one member.
		owners, shortfall := sv.readableOwners(n)
		if shortfall != "" {
			return nil, 0, sv.tooFewOwnersError(shortfall)
		}
		replicas, errs := callMembers(ctx, r.Service, sv.view, owners, fetchEndpoint, q, decode)
		if sv.excludeFailed(errs) {
			continue
		}
		count = len(entries)
		for _, m := range owners {
			count = min(count, len(replicas[m]))
		}
		return replicas, count, nil
	}
}

package backup

import (
	"context"
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

// readableOwners are the owners of a partition that one step of a restore can read.
type readableOwners struct {
	coverage.Cover
	view      *cluster.View
	partition uint16
}

// fetchRange is like fetchReplicas for any number of entries. It continues beyond the first fetch
// only while the owners have none of the keys, which isEmpty reports.
func (r *pageRestore) fetchRange(
	ctx context.Context, owners *readableOwners, entries []archive.Entry,
) (replicas [][]vclock.Object, count int, isEmpty bool, err error) {
	fetchFrom := func(start int) ([][]vclock.Object, int, error) {
		end := min(start+archive.MaxEntries, len(entries))
		return r.fetchReplicas(ctx, owners, entries[start:end])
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
// that fail, and returns an error if too few remain. replicas is indexed by member, and is
// nil for members that were not read. Responses are limited in size, so only the first count
// entries have been fetched from every owner.
func (r *pageRestore) fetchReplicas(
	ctx context.Context, owners *readableOwners, entries []archive.Entry,
) (replicas [][]vclock.Object, count int, err error) {
	q := peerRequest{ringVersion: owners.view.Ring.Version(), placement: owners.view.Placement, partition: owners.partition}
	for _, e := range entries {
		version := objectVersion{e.Name, e.Object.Digest()}
		if register.Is(e.Object) { // Two histories can use one ballot, and so one digest, for different states.
			version.digest = 0
		}
		q.versions = append(q.versions, version)
	}

	for { // Each repetition excludes at least one member.
		if !owners.IsCovered() {
			return nil, 0, fmt.Errorf("too few owners of partition %d can be read: %s", owners.partition, owners.Reason())
		}

		asked := owners.Readable
		replicas, count = make([][]vclock.Object, len(owners.view.Alive)), len(entries)
		for i, result := range r.askOwners(ctx, owners.view, asked, q.encode(), entries) {
			m := asked[i]
			if result.Err != nil {
				owners.Cover = owners.Without(m, fmt.Sprintf("member %s: %v", owners.view.Ring.Members()[m].Name, result.Err))
			}
			replicas[m], count = result.Response, min(count, len(result.Response))
		}

		if len(owners.Readable) == len(asked) {
			return replicas, count, nil
		}
	}
}

// askOwners sends a fetch request to the owners, and decodes their responses in parallel.
func (r *pageRestore) askOwners(ctx context.Context, v *cluster.View, owners []int, request []byte, entries []archive.Entry) []rpc.Result[[]vclock.Object] {
	uuids := make([]string, len(owners))
	for i, m := range owners {
		uuids[i] = v.UUID(m)
	}

	return rpc.FanOut(ctx, uuids, 0, func(ctx context.Context, member string) ([]vclock.Object, error) {
		response, err := fetchEndpoint.Call(ctx, rpc.LimitEachCall(r.cfg.Call, readTimeout), member, request)
		if err != nil {
			return nil, err
		}
		return decodeFetchResponse(response, entries)
	})
}

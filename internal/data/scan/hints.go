package scan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// errMoreHints stops a run that has listed all names in its hint window. The next run reads the
// next window.
var errMoreHints = errors.New("scan: more hints have to be read")

// A hintWindow holds the hints for a range of names that starts at the listing's current position.
// Hints must be read before the owners (see chooseReadSets), but they may not fit into memory. A
// run therefore reads a bounded amount from each fallback, and lists only the names up to which it
// has read all hints.
type hintWindow struct {
	mode       mode            // keysWithVersions or bucketNames
	pages      []string        // non-empty pages of ascending names, encoded like response.decodedNames
	end        string          // exclusive upper bound of the window; "" means no bound
	partitions map[uint16]bool // the partitions of the hinted keys; empty in a list of buckets
	failed     []int           // the members whose hints could not be read
}

// contains reports whether a name is below the end of the window.
func (w *hintWindow) contains(name string) bool { return w.end == "" || name < w.end }

// mergeSources returns the window's pages as sources for a merge. The sources yield no further
// pages.
func (w *hintWindow) mergeSources() (list []*source) {
	ended := &stream{mode: w.mode, out: make(chan event)}
	close(ended.out)
	for _, page := range w.pages {
		list = append(list, &source{stream: ended, rest: page})
	}
	return list
}

// readHints fills the hint window from all members that store hints, and ends the window at the
// name up to which it has read all of them. If the hints for an owner cannot be read, it records
// the error in that owner's ReplicaState.
func (r *run) readHints(v *cluster.View) {
	r.hints = hintWindow{mode: keysWithVersions, partitions: map[uint16]bool{}}
	if r.mode == bucketNames {
		r.hints.mode = bucketNames
	}
	streams := r.hintStreams(v)
	pages, errs := make([]string, len(streams)), make([]error, len(streams))
	var reading sync.WaitGroup
	for i, s := range streams {
		s.pageBytes = r.pageLimit(len(streams))
		share := r.coordinator.cfg.BufferBytes / (2 * len(streams))
		if r.query.Limit > 0 {
			share = 0 // One page is likely to be enough.
		}
		reading.Go(func() { pages[i], errs[i] = s.readAtLeast(share) })
	}
	reading.Wait()
	for i, s := range streams {
		if errs[i] != nil {
			r.hints.failed = append(r.hints.failed, s.member)
		}
		switch owner, isMember := v.Ring.Index(s.hintsFor); {
		case errs[i] == nil:
			if s.from != "" && r.hints.contains(s.from) {
				r.hints.end = s.from
			}
		case isMember: // A former member is in no read set, so its unread hints do not matter.
			r.states[owner].hintsErr = fmt.Errorf("member %s: %w", s.name, errs[i])
		}
	}
	for _, page := range pages {
		r.addHints(v.Ring, page)
	}
}

// readAtLeast fetches and concatenates pages until they have the given number of bytes or the
// stream ends. It fetches at least one page. Afterwards s.from is the position at which the stream
// continues, or "" if it has ended.
func (s *stream) readAtLeast(bytes int) (string, error) {
	var names strings.Builder
	for {
		resp, err := s.nextPage(s.partitions)
		if err != nil {
			return "", err
		}
		if len(resp.refused) > 0 {
			return "", errors.New(resp.refused[0].reason)
		}
		names.WriteString(resp.decodedNames)
		if s.from = resp.from; resp.finished > 0 || names.Len() >= bytes {
			return names.String(), nil
		}
	}
}

// hintStreams returns streams for the hints that the members have reported, in the partitions that
// the listing has not finished. It does not start the streams.
func (r *run) hintStreams(v *cluster.View) (streams []*stream) {
	var partitions []uint16
	from := ""
	for p, pos := range r.positions {
		if pos.done {
			continue
		}
		if len(partitions) == 0 || pos.from < from {
			from = pos.from
		}
		partitions = append(partitions, uint16(p))
	}
	for m, member := range v.Ring.Members() {
		for _, owner := range r.states[m].HintsFor {
			for chunk := range slices.Chunk(partitions, maxPagePartitions) {
				streams = append(streams, &stream{
					run: r, member: m, uuid: member.UUID, name: member.Name, hintsFor: owner,
					mode: r.hints.mode, partitions: chunk, from: from,
				})
			}
		}
	}
	return streams
}

// addHints adds a validated page of hints to the window, and records the partitions of its keys. It
// omits keys beyond the end of the window. It also omits keys that the listing has already passed,
// because the partitions can be at different positions after a ring change.
func (r *run) addHints(placement *ring.Ring, page string) {
	if r.hints.mode == keysWithVersions {
		var kept []byte
		for page != "" {
			var key, versions string
			key, page, _ = cutName(page)
			versions, page, _ = cutName(page)
			p := placement.Partition(r.nameRange.base + key)
			if pos := r.positions[p]; !pos.done && key >= pos.from && r.hints.contains(key) {
				r.hints.partitions[p] = true
				kept = wire.AppendBytes(wire.AppendBytes(kept, key), versions)
			}
		}
		page = string(kept)
	}
	if page != "" {
		r.hints.pages = append(r.hints.pages, page)
	}
}

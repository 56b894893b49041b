package scan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
)

// A hintWindow holds the hints for a range of names that starts at the read's current position.
// Hints must be read before the owners (see chooseReadSets), but they may not fit into memory. A
// run therefore reads a bounded amount from each fallback, and merges only the names up to which it
// has read all hints.
type hintWindow struct {
	sources    []*source    // each has one page, which is not empty
	end        string       // exclusive upper bound of the window; "" means no bound
	partitions PartitionSet // the partitions of the hinted keys

	unreachable []int                   // the members in the scope that have not said whether they store hints
	unread      map[string]PartitionSet // the reported hints that have not been read, by the UUID of their owner
	readErr     error                   // why hints are unread, or nil if the run needs index entries
}

// contains reports whether a name is below the end of the window.
func (w *hintWindow) contains(name string) bool { return w.end == "" || name < w.end }

func (w *hintWindow) stateOf(p uint16) hintState {
	state := hintState{areFound: w.partitions.Has(p), readErr: w.readErr}
	for owner, partitions := range w.unread {
		if partitions.Has(p) {
			state.unreadFor = append(state.unreadFor, owner)
		}
	}
	return state
}

func (w *hintWindow) markUnread(owner string, partitions []uint16) {
	set := w.unread[owner]
	for _, p := range partitions {
		set.Add(p)
	}
	w.unread[owner] = set
}

// readHints fills the hint window from all members that store hints, and ends the window at the
// name up to which it has read all of them.
func (r *run) readHints() {
	r.hints = hintWindow{unread: map[string]PartitionSet{}}
	for m := range r.states {
		if !r.states[m].HasReported() && !coverage.Ignores(r.view.Ring, r.Zone, m) {
			r.hints.unreachable = append(r.hints.unreachable, m)
		}
	}

	streams := r.hintStreams()
	if len(streams) == 0 {
		return
	}

	if r.mode == indexHits { // Hints have no index entries.
		usesFallbacks := slices.ContainsFunc(r.buckets(), func(b props.Properties) bool { return !b.Consistent })
		for _, s := range streams {
			if usesFallbacks {
				r.hints.markUnread(s.hintsFor, s.partitions)
			}
		}
		return
	}

	pages, errs := r.fetchHints(streams)
	for i, s := range streams {
		switch {
		case errs[i] != nil:
			r.hints.markUnread(s.hintsFor, s.partitions)
			r.hints.readErr = fmt.Errorf("member %s: %w", s.name, errs[i])
		case s.from != "" && r.hints.contains(s.from):
			r.hints.end = s.from
		}
	}

	for i, s := range streams {
		r.addHints(s.mode, pages[i])
		if s.mode == bucketNames {
			r.markHintedPartitions(s)
		}
	}
}

// fetchHints reads the start of each stream. With a limit, that is about as many hints as the read
// can need. Deleted keys do not count against the limit, so each further window is larger.
func (r *run) fetchHints(streams []*stream) (pages []string, errs []error) {
	share := int(r.buffer.Load()) / (2 * len(streams))
	r.hintsPerStream = min(maxN, max(2*r.remaining, 4*r.hintsPerStream))

	pages, errs = make([]string, len(streams)), make([]error, len(streams))
	var reading sync.WaitGroup
	for i, s := range streams {
		s.peers = len(streams)
		s.pageBytes = s.pageLimit()
		s.shareLeft = r.hintsPerStream

		wantedBytes := share
		if r.Limit > 0 {
			wantedBytes = 0
		}
		reading.Go(func() { pages[i], errs[i] = s.readAtLeast(wantedBytes) })
	}
	reading.Wait()
	return pages, errs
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
// the read has not finished. It does not start the streams.
func (r *run) hintStreams() (streams []*stream) {
	for m, state := range r.states {
		for _, owner := range slices.Sorted(maps.Keys(state.Hints)) {
			hinted := slices.DeleteFunc(slices.Clone(r.open), func(p uint16) bool { return !state.Hints[owner].Has(p) })

			for chunk := range slices.Chunk(hinted, maxPagePartitions) {
				s := r.newStream(m, r.mode.forMerge(), chunk, r.lowestPosition(chunk))
				s.hintsFor = owner
				streams = append(streams, s)
			}
		}
	}
	return streams
}

// addHints adds a validated page of hints to the window, and records the partitions of its keys. It
// omits keys beyond the end of the window. It also omits keys that the read has already passed,
// because the partitions can be at different positions after a ring change.
func (r *run) addHints(m mode, page string) {
	if m != bucketNames {
		var kept []byte
		for page != "" {
			var name, payload string
			name, page, _ = cutName(page)
			payload, page, _ = cutName(page)

			p := r.partitionOf(name)
			if pos := r.positions[p]; !pos.done && name >= pos.from && r.hints.contains(name) {
				r.hints.partitions.Add(p)
				kept = wire.AppendBytes(wire.AppendBytes(kept, name), payload)
			}
		}
		page = string(kept)
	}

	if page != "" {
		r.hints.sources = append(r.hints.sources, &source{replicaCopy: replicaCopy{owner: noOwner, mode: m}, rest: page})
	}
}

package listing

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

// errMoreHints ends a run that has listed all names of its hint window. The next run reads the
// next hints.
var errMoreHints = errors.New("listing: more hints have to be read")

// A hintWindow holds the hints for a range of names, which starts at the current position of the
// list. Hints must be read before the owners (see survey), but they need not fit into memory. A
// run therefore reads a bounded amount from each fallback, and lists only the names up to which it
// has read all of them.
type hintWindow struct {
	mode       mode            // keysVersions, or buckets
	pages      []string        // none is empty; each has ascending names, encoded like answer.list
	end        string          // the window has the names below this bound; "" means all names
	partitions map[uint16]bool // the partitions of the hinted keys; empty in a list of buckets
}

// covers reports whether a name is below the end of the window.
func (w *hintWindow) covers(name string) bool { return w.end == "" || name < w.end }

// sources returns the pages as sources for a merge. Their streams have ended already.
func (w *hintWindow) sources() (list []*source) {
	ended := &stream{mode: w.mode, out: make(chan event)}
	close(ended.out)
	for _, page := range w.pages {
		list = append(list, &source{s: ended, rest: page})
	}
	return list
}

// readHints fills the hint window from all members that store hints. If the hints for an owner
// cannot be read, it records the reason in the standing of that owner.
func (r *run) readHints(v *cluster.View) {
	r.hints = hintWindow{mode: keysVersions, partitions: map[uint16]bool{}}
	if r.mode == buckets {
		r.hints.mode = buckets
	}
	streams := r.hintStreams(v)
	pages, errs := make([]string, len(streams)), make([]error, len(streams))
	var reading sync.WaitGroup
	for i, s := range streams {
		s.pageBytes = r.pageLimit(len(streams))
		share := r.c.cfg.BufferBytes / (2 * len(streams))
		if r.q.Limit > 0 {
			share = 0 // One page is likely to be enough.
		}
		reading.Go(func() { pages[i], errs[i] = s.readAtLeast(share) })
	}
	reading.Wait()
	for i, s := range streams {
		switch owner, member := v.Ring.Index(s.hintsFor); {
		case errs[i] == nil:
			if s.from != "" && r.hints.covers(s.from) {
				r.hints.end = s.from
			}
		case member: // A former member does not count toward any cover in the first place.
			r.standing[owner].unreadHints = fmt.Errorf("member %s: %w", s.name, errs[i])
		}
	}
	for _, page := range pages {
		r.addHints(v.Ring, page)
	}
}

// readAtLeast joins the next pages of the stream, one at least, until they have this many bytes or
// the stream ends. Afterwards s.from is where the stream continues, or "" if it has ended.
func (s *stream) readAtLeast(bytes int) (string, error) {
	var names strings.Builder
	for {
		a, err := s.page(s.partitions)
		if err != nil {
			return "", err
		}
		if len(a.refused) > 0 {
			return "", errors.New(a.refused[0].text)
		}
		names.WriteString(a.list)
		if s.from = a.from; a.finished > 0 || names.Len() >= bytes {
			return names.String(), nil
		}
	}
}

// hintStreams returns streams for all hints of the members that responded, in the partitions that
// the list has not finished. The streams are not started.
func (r *run) hintStreams(v *cluster.View) (streams []*stream) {
	var partitions []uint16
	from := ""
	for p, at := range r.at {
		if at.done {
			continue
		}
		if len(partitions) == 0 || at.from < from {
			from = at.from
		}
		partitions = append(partitions, uint16(p))
	}
	for m, member := range v.Ring.Members() {
		for _, owner := range r.standing[m].HintsFor {
			for some := range slices.Chunk(partitions, maxPagePartitions) {
				streams = append(streams, &stream{
					r: r, member: m, uuid: member.UUID, name: member.Name, hintsFor: owner,
					mode: r.hints.mode, partitions: some, from: from,
				})
			}
		}
	}
	return streams
}

// addHints adds a page that decodeAnswer has checked to the window. It leaves out keys that the
// list has passed already: after a ring change, the partitions can be at different positions.
func (r *run) addHints(placement *ring.Ring, page string) {
	if r.hints.mode == keysVersions {
		var kept []byte
		for page != "" {
			var key, versions string
			key, page, _ = cutName(page)
			versions, page, _ = cutName(page)
			p := placement.Partition(r.space.base + key)
			if at := r.at[p]; !at.done && key >= at.from && r.hints.covers(key) {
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

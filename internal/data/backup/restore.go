package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Options steer a restore.
type Options struct {
	Bucket string // as in [Query]
	Revive bool   // keys that are deleted now are written anew
	DryRun bool   // nothing is stored
	Fast   bool   // the pace of repair does not hold
}

// Report says what the restore of a page did, or would do.
type Report struct {
	Foreign    bool                 `json:"other_cluster"`
	Counts     map[Outcome]int64    `json:"counts"`
	Keys       map[Outcome][]string `json:"keys,omitempty"` // as paths of the HTTP interface
	Properties []string             `json:"properties,omitempty"`
}

func (r *Report) add(name string, o Outcome) {
	if r.Counts[o]++; o == Restored || o == Unchanged {
		return
	}
	r.Keys[o] = append(r.Keys[o], pathOf(name))
}

// pathOf returns the path of a key in the HTTP API.
func pathOf(name string) string {
	key, err := ring.ParseName(name)
	if err != nil {
		return "a record whose key cannot be read"
	}
	path := "/buckets/" + url.PathEscape(key.Bucket) + "/keys/" + url.PathEscape(key.Key)
	if key.Type != ring.DefaultType {
		path = "/types/" + url.PathEscape(key.Type) + path
	}
	return path
}

// stepWithin bounds a step, and so the time for which reaping is held.
const stepWithin = 30 * time.Second

// restore is the restore of one page.
type restore struct {
	*Service
	Options
	report Report
}

// Restore restores an archive of one block at most: first its properties, then its objects. After an error some of the objects
// may be stored, and the call can be repeated.
func (s *Service) Restore(ctx context.Context, page []byte, o Options) (Report, error) {
	v := s.cfg.View()
	if v == nil {
		return Report{}, errNoRing
	}
	if err := s.restoring.take(ctx); err != nil {
		return Report{}, err
	}
	defer s.restoring.give()
	h, blocks, err := archive.ReadPage(bytes.NewReader(page))
	if err != nil {
		return Report{}, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	var entries []archive.Entry
	if len(blocks) > 0 {
		release, err := s.admit(ctx, blocks[0])
		if err != nil {
			return Report{}, err
		}
		defer release()
		if entries, err = s.codec.Unpack(blocks[0]); err != nil {
			return Report{}, fmt.Errorf("%w: %w", ErrRequest, err)
		}
	}
	if o.Bucket = cmp.Or(o.Bucket, string(h.Bucket)); len(h.Bucket) > 0 && o.Bucket != string(h.Bucket) {
		return Report{}, fmt.Errorf("%w: the backup contains a different bucket", ErrRequest)
	}
	r := restore{s, o, Report{Foreign: h.Cluster != v.Ring.Realm(), Counts: map[Outcome]int64{}, Keys: map[Outcome][]string{}}}
	if len(h.Properties) > 0 {
		if r.report.Properties, err = s.cfg.Properties.Restore(ctx, h.Properties, o); err != nil {
			return Report{}, fmt.Errorf("restore the bucket properties: %w", err)
		}
	}
	entries = slices.DeleteFunc(entries, func(e archive.Entry) bool { return !strings.HasPrefix(e.Name, o.Bucket) })
	// This cluster may have other partitions than that of the backup.
	slices.SortStableFunc(entries, func(a, b archive.Entry) int {
		return cmp.Compare(v.Ring.Partition(a.Name), v.Ring.Partition(b.Name))
	})
	// Waits lie between the steps, where they do not hold reaping. The first one stops a restore while copying is paused.
	for owed := min(1, len(entries)); owed > 0; {
		if !o.Fast && !o.DryRun {
			if err := s.cfg.Wait(ctx, owed); err != nil {
				return Report{}, fmt.Errorf("wait for the repair throttle (repair may be paused or rate-limited): %w", err)
			}
		}
		if len(entries) == 0 {
			break
		}
		done, cost, err := r.step(ctx, entries, blocks[0].Reap)
		if err != nil {
			return Report{}, err
		}
		entries, owed = entries[done:], max(done, cost)
	}
	return r.report, nil
}

// admit refuses a block that is too large for this node, and lets large blocks through one at a time. A small page can
// unpack to a large block, so the limits on request bodies do not protect the node's memory.
func (s *Service) admit(ctx context.Context, b archive.Block) (release func(), err error) {
	switch size := b.UnpackedBytes(); {
	case size <= archive.OrdinaryBytes, size > archive.MaxBytes: // Unpack refuses the second case without allocating.
		return func() {}, nil
	case size > uint64(s.cfg.MaxBlockBytes):
		return nil, fmt.Errorf("%w: a block of the backup unpacks to %d MiB, but this node's limit is %d MiB; "+
			"restore through a node with a --memory of at least 1GiB", ErrRequest, (size-1)>>20+1, s.cfg.MaxBlockBytes>>20)
	}
	return s.restoringLarge.give, s.restoringLarge.take(ctx)
}

// step reads, decides and merges the first entries, at least one. cost is what it has sent, as repair counts it.
func (r *restore) step(ctx context.Context, entries []archive.Entry, then uint64) (done, cost int, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepWithin)
	defer cancel()
	release := r.cfg.HoldReaping()
	defer release()
	v := r.cfg.View()
	p, n := v.Ring.Partition(entries[0].Name), v.N(entries[0].Name)
	if i := slices.IndexFunc(entries, func(e archive.Entry) bool { return v.Ring.Partition(e.Name) != p || v.N(e.Name) != n }); i > 0 {
		entries = entries[:i]
	}
	j := judge{revive: r.Revive, foreign: r.report.Foreign, then: then, now: time.Now(), stamp: r.clock.Now(0), run: rand.Uint64}
	told := r.survey(ctx, v, p)
	// Undelivered hints merge with the restored objects later. Only a revived value could win against them.
	if !r.Revive {
		clear(told.unreadHints)
	}
	copies, done, err := r.read(ctx, told, n, entries)
	if err != nil {
		return 0, 0, err
	}
	// After the copies: if a tombstone was missing from them, the number has risen by now.
	j.reap = r.cfg.ReapNumber(p)
	items, holders := make([][]cluster.Item, len(copies)), v.Ring.Holders(p, n)
	for i, e := range entries[:done] {
		var present vclock.Object
		for _, list := range copies {
			if list != nil {
				present, _ = vclock.MergeOrLater(present, list[i])
			}
		}
		o, outcome := j.decide(e.Object, present, r.cfg.Properties.Lossy(e.Name))
		if r.report.add(e.Name, outcome); o.Missing() || r.DryRun {
			continue
		}
		// Also if nothing changes: an earlier try may have reached one owner only.
		for _, m := range holders {
			if copies[m] == nil || !copies[m][i].Equal(o) {
				items[m] = append(items[m], cluster.Item{Partition: p, N: n, Name: e.Name, Object: o})
				cost += max(1, o.Size()>>12)
			}
		}
	}
	if cost > 0 {
		err = r.send(ctx, told, n, items)
	}
	return done, cost, err
}

// read returns by member the copies of the first count entries, nil for members that were not read.
func (r *restore) read(ctx context.Context, told *survey, n int, entries []archive.Entry) (copies [][]vclock.Object, count int, err error) {
	q := question{partition: told.partition}
	for _, e := range entries {
		q.versions = append(q.versions, version{e.Name, e.Object.Digest()})
	}
	decode := func(b []byte) ([]vclock.Object, error) { return decodeCopies(b, entries) }
	for { // each round excludes a member
		able, err := told.able(n)
		if err != nil {
			return nil, 0, err
		}
		copies, errs := askAll(ctx, r.Service, told.v, able, copiesEndpoint, q, decode)
		if told.exclude(errs) {
			continue
		}
		count = len(entries)
		for _, m := range able {
			count = min(count, len(copies[m]))
		}
		return copies, count, nil
	}
}

// send gives each member its items. A majority of the owners must take them, and while owners change one of the next owners too.
func (r *restore) send(ctx context.Context, told *survey, n int, items [][]cluster.Item) error {
	v, p, sender := told.v, told.partition, r.cfg.Paced
	if r.Fast {
		sender = r.cfg.Fast
	}
	errs := make([]error, len(items))
	var sending sync.WaitGroup
	for m, list := range items {
		if !v.Usable(m) {
			errs[m] = errAway
		}
		if len(list) == 0 {
			continue
		}
		sending.Go(func() {
			if errs[m] == nil {
				_, errs[m] = sender.Send(ctx, v.UUID(m), list)
			}
			if errs[m] != nil {
				r.cfg.Missed(v.UUID(m), p)
			}
		})
	}
	sending.Wait()
	groups := [][]int{readers(v.Ring, p, n)}
	if also := v.Ring.Also(); also != nil {
		groups = append(groups, also.Owners(p, n))
	}
	for _, owners := range groups {
		var why []string
		for _, m := range owners {
			if errs[m] != nil {
				why = append(why, fmt.Sprintf("member %s: %v", v.Ring.Members()[m].Name, errs[m]))
			}
		}
		if 2*len(why) >= len(owners) {
			return fmt.Errorf("too few owners of partition %d have stored the objects: %s", p, strings.Join(why, "; "))
		}
	}
	// New owners may have copied the partition before the items came.
	if now := r.cfg.View(); now.Ring.Version() != v.Ring.Version() || now.Placement != v.Placement {
		return errors.New("the owners changed while objects were being restored")
	}
	return nil
}

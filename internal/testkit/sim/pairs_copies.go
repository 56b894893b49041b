package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/client"
	"cartwheel/ring"
)

// This file keeps copies of the documents through the change feed, and compares them and the index with reads.

const (
	exemptExpiring = "key expired during a comparison"
	exemptGone     = "410 after a lost log"
)

// feedCopy is an application's copy of the documents.
type feedCopy struct {
	cursor string
	events map[string]client.Event // the last event of each key
}

func newFeedCopy() *feedCopy { return &feedCopy{client.SinceAll, map[string]client.Event{}} }

func (f *feedCopy) clone() *feedCopy { return &feedCopy{f.cursor, maps.Clone(f.events)} }

// followFeed keeps the follower connected to one node for a few seconds.
func (p *pairs) followFeed(ctx context.Context, rng *rand.Rand) error {
	return p.watch(ctx, p.follower, time.Duration(500+rng.IntN(4000))*time.Millisecond, false)
}

// watch applies events to a copy for at most d. After a 410, it empties the copy.
func (p *pairs) watch(ctx context.Context, f *feedCopy, d time.Duration, untilCaughtUp bool) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if f.cursor == client.SinceAll {
		clear(f.events)
	}
	for e, err := range p.admin.Watch(ctx, documentBucket, client.WatchOptions{Since: f.cursor, Values: true}) {
		switch {
		case errors.Is(err, client.ErrGone) && f.cursor != client.SinceAll:
			if !p.hasLostLog {
				p.t.Errorf("the feed returned 410 although no log was lost: %v", err)
			}
			p.record(func() { p.stats.Exempt[exemptGone]++ })
			*f = *newFeedCopy()
			return err
		case err != nil:
			return err
		case e.Cursor == "":
			f.events[e.Key.Key] = e
			p.countMeeting(featureFeeds, false, false)
		default:
			if f.cursor = e.Cursor; e.CaughtUp && untilCaughtUp {
				return nil
			}
		}
	}
	return nil
}

// catchUp brings a copy up to date, and returns its elements that have not expired. The event of an expiry
// takes a moment, so it reads a key again if the expiry of a sibling may have changed the resolved value.
func (p *pairs) catchUp(f *feedCopy) (map[string][]int, error) {
	if err := p.watch(p.t.Context(), f, 15*time.Second, true); err != nil {
		return nil, err
	}
	hasExpired := func(v client.Value) bool { return !v.Expires.IsZero() && !v.Expires.After(time.Now()) }
	elements := map[string][]int{}
	for key, e := range f.events {
		elements[key] = p.elementsOf(slices.DeleteFunc(slices.Clone(e.Object.Values), hasExpired)...)
		if at := e.Object.RefreshAt; !at.IsZero() && !at.After(time.Now()) {
			read, err := p.read(p.admin, e.Key, "quorum")
			if err != nil {
				return nil, err
			}
			elements[key] = read.elements
		}
	}
	return elements, nil
}

// checkConverged waits for convergence. Every feature must then work, and the index and the feed must agree with
// reads, also for a client that has been disconnected since an earlier scenario. It returns false if the test has failed.
func (p *pairs) checkConverged() bool {
	if _, ok := p.operator.waitForConvergence(); !ok || !p.operator.c.retry("equal replicas of the documents", p.compareReplicas) {
		return false
	}
	p.compareWithReads(featureIndexes, "the index", p.query)
	p.compareWithReads(featureFeeds, "the feed's copy", func() (map[string][]int, error) { return p.catchUp(p.follower) })
	for i, checkpoint := range p.checkpoints {
		f := checkpoint.clone()
		p.compareWithReads(featureFeeds, fmt.Sprint("the feed's copy that resumes from checkpoint ", i),
			func() (map[string][]int, error) { return p.catchUp(f) })
	}
	p.checkpoints = append(p.checkpoints, p.follower.clone())
	for _, s := range p.sessions {
		for _, key := range append(p.documentKeys(), setBucket.Key("set")) {
			p.operator.c.retry("a read in "+s.name, func() error { _, err := s.read(key); return err })
		}
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*lockLease)
	defer cancel()
	p.operator.c.retry("the lock to be free", func() error { return p.holdLock(ctx, p.admin, 0) })
	return !p.t.Failed()
}

// compareReplicas returns an error unless all owners of each document have the same values. It triggers no read repair.
// A write with w=1 that only a fallback node has stored reaches one owner, and the others get it with the next periodic
// repair. Until then, no node knows of a pending repair, and two quorums may disagree.
func (p *pairs) compareReplicas() error {
	c := p.operator.c
	n, _ := c.runningNode(c.activeMachines()[0])
	for _, key := range p.documentKeys() {
		if _, err := c.readEqualValues(n, ring.Key{Type: ring.DefaultType, Bucket: key.Bucket, Key: key.Key}); err != nil {
			return err
		}
	}
	return nil
}

// compareWithReads fails the test unless the first result of fetch agrees with reads of all documents.
func (p *pairs) compareWithReads(feature, name string, fetch func() (map[string][]int, error)) {
	var got map[string][]int
	before := p.readDocuments()
	if !p.operator.c.retry(name, func() (err error) { got, err = fetch(); return err }) {
		return
	}
	after := p.readDocuments()
	differences, exempt := compareCopy(got, before, after)
	for _, d := range differences {
		p.t.Errorf("%s differs from the documents at %s: %s", name, time.Now().Format(timeFormat), d)
	}
	p.record(func() { p.stats.Exempt[exemptExpiring] += exempt })
	for _, read := range after {
		p.countMeeting(feature, read.receipt.Expired > 0, read.receipt.Resolved != "")
	}
}

func (p *pairs) readDocuments() map[string]shown {
	reads := map[string]shown{}
	for _, key := range p.documentKeys() {
		p.operator.c.retry("a read of "+key.Key, func() (err error) { reads[key.Key], err = p.read(p.admin, key, "quorum"); return err })
	}
	return reads
}

// compareCopy compares the elements of each key with reads from before and after the copy was made. exempt
// counts the keys that changed in between, and whose copy equals neither read.
func compareCopy(got map[string][]int, before, after map[string]shown) (differences []string, exempt int) {
	for _, key := range slices.Sorted(maps.Keys(after)) {
		switch first, last := before[key].elements, after[key].elements; {
		case slices.Equal(got[key], first) || slices.Equal(got[key], last):
		case !slices.Equal(first, last):
			exempt++
		default:
			differences = append(differences, fmt.Sprintf("key %s has %v, but a read returns %v", key, got[key], last))
		}
	}
	return differences, exempt
}

// Package hintcheck cancels the duplicate increments in a hint before that hint is delivered.
package hintcheck

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"cartwheel/hintedhandoff"
	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Config holds the dependencies of a [Checker].
type Config struct {
	Store      *storage.Store
	CheckStore func() error // returns an error while the store is stale
	Get        func(context.Context, quorum.GetRequest) (quorum.GetResult, error)
	N          func(name string) int
	Logger     *slog.Logger
}

// Checker prepares the hints of one node. It is safe for concurrent use.
type Checker struct {
	cfg      Config
	failures hintFailures
}

// New returns a checker, which starts no goroutine.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Prepare returns the objects to deliver for a hint. If the hint is a busy counter that this node
// has incremented, it first compares the hint with the key's other copies. An increment could
// otherwise count twice:
//
//  1. n4 is cut off from all owners, and applies an increment to its hint.
//  2. The client retries the increment at the owner n1.
//  3. n4 applies so many other increments that the hint forgets the request id.
//  4. n4 delivers the hint, in which n1 cannot recognize the first attempt.
//
// n4 still has the id in memory, and n1's value keeps the ids of retries for longer. The comparison
// therefore cancels the duplicate. An owner needs no such step, because repair brings it the values
// of the other owners.
//
// After an error, the hint is delivered but kept, so that a later pass can add the correction.
// When the errors have lasted for crdt.RecentRetryAge, the node warns, and keeps the hint only until W owners have it.
func (c *Checker) Prepare(ctx context.Context, owner string, hint hintedhandoff.Hint) (hintedhandoff.Prepared, error) {
	unchanged := hintedhandoff.Prepared{Stored: hint.Object}
	if !crdt.TypeOf(hint.Object).HasIncrements() {
		return unchanged, nil
	}

	// The comparison could spread a value that revalidation is about to quarantine.
	if err := c.cfg.CheckStore(); err != nil {
		return unchanged, err
	}

	key := storage.Key{Hint: owner, Partition: hint.Partition, Name: hint.Name}
	prepared, err := c.cancelDuplicatesInHint(ctx, key, hint.Object)
	if err == nil {
		c.failures.forget(key)
		return prepared, nil
	}

	failingFor := c.failures.record(key, time.Now())
	if failingFor <= crdt.RecentRetryAge {
		return prepared, fmt.Errorf("could not compare the hint of a counter with its owners: %w", err)
	}

	c.failures.forget(key)
	c.cfg.Logger.Warn("could not compare a hint with its owners, so a retried increment may count twice", "bucket", ring.BucketOf(hint.Name), "err", err)
	return prepared, nil
}

// cancelDuplicatesInHint returns the objects to deliver, even after an error.
//
// The hint stores only the correction, because a long partition may have filled the hint space. The
// other copies are still sent with it. A recipient that lacks the retry could otherwise count neither
// attempt for a while, or prune the correction before the retry arrives.
func (c *Checker) cancelDuplicatesInHint(ctx context.Context, key storage.Key, hint vclock.Object) (hintedhandoff.Prepared, error) {
	unchanged := hintedhandoff.Prepared{Stored: hint}
	isBusy, err := c.cfg.Store.HasForgottenIncrements(key)
	if err != nil || !isBusy {
		return unchanged, err
	}

	// The retry may be in a hint for another owner. That owner has it before this node deletes that
	// hint, so the hints must be read first.
	ofHints, err := c.readLocalHints(key)
	if err != nil {
		return unchanged, err
	}

	// If too few owners reply, those few may still have the retry.
	ofOwners, readErr := c.readOwners(ctx, key.Name)
	others, _ := vclock.Merge(ofHints, ofOwners)

	corrected, err := c.correctHint(ctx, key, others)
	if err != nil || corrected.Missing() {
		return unchanged, cmp.Or(readErr, err)
	}
	return hintedhandoff.Prepared{Stored: corrected, Added: others}, readErr
}

// correctHint cancels the increments that both a hint and others have, and returns the stored hint.
func (c *Checker) correctHint(ctx context.Context, key storage.Key, others vclock.Object) (vclock.Object, error) {
	done := make(chan error, 1)
	c.cfg.Store.CancelDuplicates(key, others, func(err error) { done <- err })

	select {
	case err := <-done:
		if err != nil {
			return vclock.Object{}, err
		}
		return c.cfg.Store.Get(key)
	case <-ctx.Done():
		return vclock.Object{}, ctx.Err()
	}
}

// readLocalHints returns the merge of this node's hints of a key, for whichever owners they are.
func (c *Checker) readLocalHints(key storage.Key) (merged vclock.Object, _ error) {
	for _, hints := range c.cfg.Store.Hints() {
		key.Hint = hints.Owner
		o, err := c.cfg.Store.Get(key)
		if err != nil {
			return vclock.Object{}, err
		}
		merged, _ = vclock.Merge(merged, o)
	}
	return merged, nil
}

// readOwners needs a majority of a key's owners, and also waits for the others that are up.
// Without a majority, it returns an error together with the object of the owners that have replied.
func (c *Checker) readOwners(ctx context.Context, name string) (vclock.Object, error) {
	key, err := ring.ParseName(name)
	if err != nil {
		return vclock.Object{}, err
	}

	got, err := c.cfg.Get(ctx, quorum.GetRequest{Key: key, Partial: true, Options: quorum.Options{
		N: c.cfg.N(name), R: quorum.LevelQuorum, WantedR: quorum.LevelAll, NotFoundOK: true,
		Timeout: hintedhandoff.PrepareTimeout,
	}})
	return got.Object, err
}

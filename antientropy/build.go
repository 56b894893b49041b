package antientropy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	// scanStep is how many records are read between two waits at the throttle.
	scanStep = 256
	// scanRetry is the pause after a scan that could not be used.
	scanRetry = time.Second
)

// buildTrees scans partitions, one at a time, until ctx ends: first those without trees, then those
// that are to be scanned again. In between it scans for the scrub.
func (k *Keeper) buildTrees(ctx context.Context) {
	// Partitions are scanned one after the other: each scan keeps old versions on the disk, and
	// competes with clients for it.
	at := 0 // where the search for a wanted scan goes on
	for ctx.Err() == nil {
		// What is wanted comes first. Only when nothing is, the scrub has its turn.
		p, found := k.nextScan(&at)
		if found {
			if err := k.scanPartition(ctx, p); err != nil && ctx.Err() == nil {
				k.log.Warn("could not build the Merkle tree of a partition; will retry",
					"partition", p, "err", err)
				_ = timeutil.Sleep(ctx, scanRetry)
			}
			continue
		}
		wake(k.jobSignal) // exchanges that waited for these trees can begin
		select {
		case <-ctx.Done():
		case <-k.scanSignal:
			// A partition was marked, or a tree was found wrong.
		case scan := <-k.scrubs:
			scan()
		}
	}
}

// nextScan returns a partition to scan, searching by turns from *at on. Partitions without trees go
// first.
func (k *Keeper) nextScan(at *int) (partition uint16, found bool) {
	parts := k.parts.Load()
	if parts == nil {
		return 0, false
	}
	// A partition without trees cannot be compared, and may be one whose reads are refused until it
	// is.
	for _, urgent := range []bool{true, false} {
		for i := range *parts {
			turn := (*at + i) % len(*parts)
			p := &(*parts)[turn]
			p.mu.Lock()
			wanted := p.scanWanted && (!urgent || !p.ready)
			p.mu.Unlock()
			if wanted {
				*at = turn + 1 // a partition whose scan always fails must not block the others
				return uint16(turn), true
			}
		}
	}
	return 0, false
}

// errChanged means that a scan could not be used, as a corrupt record was replaced meanwhile.
var errChanged = errors.New("antientropy: a corrupt record was replaced during the scan, so the partition must be scanned again")

// readsPerMove is how many records may be read at the price of moving one, which costs a message
// and a commit. At the full price a scan would use up the whole pace, and deliveries would wait.
const readsPerMove = 16

// waitToRead waits until n more records may be read.
func (k *Keeper) waitToRead(ctx context.Context, n int) error {
	return k.cfg.Throttle.Wait(ctx, (n+readsPerMove-1)/readsPerMove)
}

// scanPartition builds new trees for a partition and puts them in the place of the old ones.
//
// Changes that are committed after the snapshot go into the new trees as they happen (part.update),
// before or after the scan adds the same key: XOR and addition give the same sum in any order.
//
// Example, for a key that changes from digest A to B while the scan runs:
//
//	the snapshot is taken           the new tree is empty
//	the store reports A -> B        minus A, plus B
//	the scan comes to the key: A    minus A, plus B, plus A  =  B
func (k *Keeper) scanPartition(ctx context.Context, partition uint16) error {
	return k.scanEach(ctx, partition, func(vclock.Object, error) error { return nil })
}

// scanEach is scanPartition that also gives every record to each, whose error ends the scan.
func (k *Keeper) scanEach(ctx context.Context, partition uint16, each func(vclock.Object, error) error) error {
	p := k.part(partition)
	found := make(map[string]bool)
	damaged := 0
	count := 0
	var waited error
	err := k.cfg.Store.Scan(partition, "", p.startScan, func(name string, o vclock.Object, err error) bool {
		if waited = each(o, err); waited != nil {
			return false
		}
		if count++; count%scanStep == 0 {
			// The snapshot stays open meanwhile: it keeps old versions on disk, for one partition.
			if waited = k.waitToRead(ctx, scanStep); waited != nil {
				return false
			}
		}
		// A record that cannot be read stays in the tree, with a digest that no object has. So the
		// tree differs from the peer's, and the exchange fetches the object.
		digest := digestOf(o)
		if err != nil {
			digest = corruptDigest
			damaged++
			if len(found) < maxKnownCorrupt {
				found[name] = true
			}
			// The peers do not have such a name, so the tree would differ from theirs for ever.
			if !k.plausible(partition, name) {
				return true
			}
		}
		p.addScanned(k.cfg.N(name), hashOf(name), digest)
		return true
	})
	if err == nil {
		err = waited
	}
	// What was read since the last wait is paid for as well. With few records per partition that is
	// all.
	if rest := count % scanStep; err == nil && rest > 0 {
		err = k.waitToRead(ctx, rest)
	}
	if err != nil {
		p.abortScan()
		return fmt.Errorf("scan partition %d: %w", partition, err)
	}
	return k.installTrees(partition, p, found, damaged)
}

// plausible reports whether the name of an unreadable record can be right. If the name itself is
// damaged, trees and pages leave the record out, since no peer has that name. The right name is
// missing then, and an exchange fetches its object.
func (k *Keeper) plausible(partition uint16, name string) bool {
	_, err := ring.ParseName(name)
	p := k.currentPlan()
	return err == nil && p != nil && p.view.Ring.Partition(name) == partition
}

// installTrees ends a scan. found are its corrupt records, at most maxKnownCorrupt; damaged counts
// all.
func (k *Keeper) installTrees(partition uint16, p *part, found map[string]bool, damaged int) error {
	done := p.finishScan(found)
	k.stats.rebuilds.Add(1)
	if done.drift {
		k.stats.drift.Add(1)
		k.log.Warn("the Merkle tree of a partition did not match its records and was rebuilt", "partition", partition)
	}
	// This node may have acknowledged what these records had. It must not answer reads with "not
	// found".
	if len(done.damaged) > 0 {
		k.stats.corrupt.Add(uint64(len(done.damaged)))
		k.log.Error("found unreadable records; anti-entropy will fetch them from the other replicas",
			"partition", partition, "records", damaged)
		k.markUnsure(partition)
	}
	if !done.installed {
		return errChanged
	}
	return nil
}

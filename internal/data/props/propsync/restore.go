package propsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
)

// A restore applies bucket properties in batches, because each change costs every member time in
// proportion to the total number of buckets. The time limit keeps the check that a bucket is empty
// close to the change that relies on it.
const (
	restoreBatchSize = 1000
	restoreBatchTime = 100 * time.Millisecond
)

const restoredText = ": properties restored from the backup"

// BackupProperties implements [backup.Properties].
type BackupProperties struct{ *Service }

// Encode returns the properties of all buckets and types, for a backup.
func (p BackupProperties) Encode() ([]byte, error) { return p.Props.Set().EncodeForBackup(), nil }

// Lossy reports whether an object's name belongs to a last-write-wins bucket.
func (p BackupProperties) Lossy(name string) bool {
	key, err := ring.ParseName(name)
	return err == nil && p.Set().Bucket(key.Type, key.Bucket).Lossy()
}

// DataType returns the data type that an object with this name can have.
func (p BackupProperties) DataType(name string) crdt.Type {
	key, err := ring.ParseName(name)
	if err != nil {
		return crdt.None
	}
	b := p.Set().Bucket(key.Type, key.Bucket)
	if key.Type == ring.DefaultType && !b.Lossy() {
		return crdt.Counter
	}
	return b.DataType
}

// AllowLifetime clears the mark that all values of the named object's bucket expire within its ttl,
// if a value with this lifetime would outlive that ttl.
func (p BackupProperties) AllowLifetime(ctx context.Context, name string, lifetime time.Duration) error {
	key, err := ring.ParseName(name)
	if err != nil {
		return err
	}
	delta := p.Set().RevokeTTLEver(key.Type, key.Bucket, lifetime)
	if delta == nil {
		return nil
	}
	g := p.Gossip()
	if g == nil {
		return rpc.ErrNoRing
	}
	if err := p.Objects.Hung(); err != nil {
		return err
	}

	// The other members come first, because this node may fail right after the restore, and because
	// a retry would not push a delta that this node already has. A majority of the members that are
	// up is enough, so that one broken disk cannot block a restore. Gossip informs the rest.
	informed := 1 + len(pushDelta(ctx, g, delta))
	if informed <= countUsableMembers(p.View())/2 {
		return fmt.Errorf("too few members have recorded that the bucket %q gets values that outlive its ttl; try again", key.Bucket)
	}

	defer g.Publish()
	return p.Props.Merge(delta)
}

func countUsableMembers(v *cluster.View) (count int) {
	for m := range v.Ring.Members() {
		if v.Usable(m) {
			count++
		}
	}
	return count
}

// Restore applies the properties in a backup's document that the cluster lacks, and returns
// messages for the operator. With o.DryRun it only returns the messages. For a bucket that is not
// empty, it skips the properties that would move, hide or expire existing objects, such as n_val,
// allow_mult and ttl. If a member has no zone, it restores local_quorum and each_quorum as quorum.
// It lowers a numeric quorum that exceeds the number of replicas. isComplete is false after any of these
// deviations, if a bucket keeps other properties, and if members can still write without the restored properties.
// It fails if a type exists with a data type or a consistency other than the backup's.
func (p BackupProperties) Restore(ctx context.Context, document []byte, o backup.Options) (messages []string, isComplete bool, err error) {
	var only ring.Key // zero for all buckets
	if o.Bucket != "" {
		if only, err = ring.ParseName(o.Bucket); err != nil {
			return nil, false, fmt.Errorf("%w: %w", backup.ErrRequest, err)
		}
	}
	before := p.Set()
	changes, notes, err := before.Lacking(document, only.Type, only.Bucket, o.Revive)
	if err != nil {
		return nil, false, fmt.Errorf("%w: %w", backup.ErrRequest, err)
	}
	messages, isComplete = notes.Messages, !notes.KeepsOthers

	var (
		batch      []props.Change
		batchStart time.Time
	)
	zoneless := p.memberWithoutZone()
	withTypes := p.Set() // also has the types that a dry run would have restored
	for i, c := range changes {
		if len(batch) == 0 {
			batchStart = time.Now()
		}
		if ctx.Err() != nil {
			return nil, false, ctx.Err()
		}
		typ, bucket, text := c.Target()
		text += restoredText
		if harmless, skipped := c.Harmless(p.Set()); len(skipped) > 0 {
			empty, err := p.BucketEmpty(ctx, typ, bucket)
			if err != nil {
				return nil, false, err
			}
			if !empty {
				c, text = harmless, fmt.Sprintf("%s, except %s, which can be changed only while the bucket or type is empty", text, strings.Join(skipped, ", "))
			}
		}
		c, ignored := c.WithStoredNVal(p.Set())
		if ignored != "" {
			text += "; the cluster's N replaces its n_val"
		}
		c, lowered := c.WithReachableQuorums(withTypes)
		if text += lowered; bucket == "" {
			withTypes = withTypes.Preview(c)
		}
		if plain, replaced := c.WithoutZonedQuorums(); zoneless != "" && len(replaced) > 0 {
			c, text = plain, fmt.Sprintf("%s; quorum replaces %s, because the member %s has no zone", text, strings.Join(replaced, ", "), zoneless)
		}
		isComplete = isComplete && strings.HasSuffix(text, restoredText) // Each deviation has added a clause.
		if messages = append(messages, text); o.DryRun {
			continue
		}
		if bucket == "" {
			// A type is applied at once, because the changes of its buckets are compared with its properties.
			if err := p.restoreType(ctx, batch, c); err != nil {
				return nil, false, err
			}
			batch = nil
			continue
		}
		if batch = append(batch, c); i < len(changes)-1 && len(batch) < restoreBatchSize && time.Since(batchStart) < restoreBatchTime {
			continue
		}
		if _, err := p.saveAndPush(ctx, batch...); err != nil {
			return nil, false, err
		}
		batch = nil
	}
	if o.DryRun {
		return messages, isComplete, nil
	}

	err = p.confirmRestored(ctx, before, append(changes, notes.SetAgain...))
	if errors.Is(err, props.ErrUnconfirmed) {
		return append(messages, "the restored properties may not be in force: "+err.Error()), false, nil
	}
	return messages, isComplete, err
}

// confirmRestored pushes the properties of the changes' buckets and types once more, and judges the result as [Service.Apply] does.
func (p BackupProperties) confirmRestored(ctx context.Context, before *props.Set, changes []props.Change) error {
	delta := p.Set().EncodeTargets(changes)
	if delta == nil {
		return nil
	}

	v, g := p.View(), p.Gossip()
	if v == nil || g == nil {
		return rpc.ErrNoRing
	}

	savedBy := pushDelta(ctx, g, delta)
	for _, c := range changes {
		if err := checkInForce(v, before, c, savedBy); err != nil {
			return err
		}
	}
	return p.awaitGossip(ctx, v, savedBy)
}

// memberWithoutZone returns the name of a member that has no zone, or "".
func (p BackupProperties) memberWithoutZone() string {
	if v := p.View(); v != nil {
		for _, m := range v.Ring.Members() {
			if m.Zone == "" && cluster.CountsForMajority(m) {
				return m.Name
			}
		}
	}
	return ""
}

// restoreType applies the pending changes of buckets, and then the change c of a type. It fails if
// the type turns out to exist with a data type or a consistency other than the
// backup's.
func (p BackupProperties) restoreType(ctx context.Context, pending []props.Change, c props.Change) error {
	if _, err := p.saveAndPush(ctx, pending...); err != nil {
		return err
	}
	_, err := p.saveAndPush(ctx, c.From(sender.Of(ctx)))
	typ, _, _ := c.Target()
	if conflict := cmp.Or(p.Set().CheckSavedConsistency(typ, c.Consistent()), p.Set().CheckSavedDataType(typ, c.DataType())); conflict != nil {
		return fmt.Errorf("%w: %w", backup.ErrRequest, conflict)
	}
	return err
}

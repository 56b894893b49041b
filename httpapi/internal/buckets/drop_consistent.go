package buckets

import (
	"context"
	"errors"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
)

// dropLocksWarning accompanies every drop in a consistent type, because a node cannot tell a lock from any other value.
const dropLocksWarning = "If this bucket has locks, the drop also deletes the locks that are held, " +
	"and other clients can acquire them before their holders notice."

var errDeleteUnknown = errors.New("the outcome of the delete is unknown; repeat the drop")

// deleteVersionIfOld is the equivalent of deleteIfOld for a key in a consistent type. It deletes only the version that it
// has read, so it also keeps a key that is written between the read and the delete.
func (d *drop) deleteVersionIfOld(ctx context.Context, key ring.Key) (kept bool, err error) {
	service, timeout := d.group.cfg.Background.Linearizable, d.options.Timeout
	got, err := service.Do(ctx, cas.Request{Key: key, Kind: register.Get, Timeout: timeout})
	if err != nil || got.Value == nil {
		return false, err
	}
	d.unchargedBytes.Add(int64(len(got.Value.Body)))
	if d.keeps(got.Value.Time) {
		return true, nil
	}
	done, err := service.Do(ctx, cas.Request{Key: key, Kind: register.Delete, Timeout: timeout,
		Conditions: []register.Condition{{Versions: []uint64{got.Version}}}})
	switch {
	case err != nil:
		return false, err
	case done.Outcome == register.Applied:
		d.dropped.Add(1)
		return false, nil
	case done.Outcome == register.Refused:
		return done.Version != 0, nil
	}
	return false, errDeleteUnknown
}

// expireVersion reads a linearizable key, which makes its proposer replace an expired value with a tombstone.
func (d *drop) expireVersion(ctx context.Context, name string) error {
	_, err := d.group.cfg.Background.Linearizable.Do(ctx, cas.Request{Key: d.keyOf(name), Kind: register.Get, Timeout: d.options.Timeout})
	return err
}

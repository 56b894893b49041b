package node

import (
	"cmp"
	"context"
	"strings"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

const keysComparedAtOnce = 32

// compareLinearizableKeys implements [dataloss.Config].CompareKeys. It waits for owners that are down or recovering.
func (n *Node) compareLinearizableKeys(ctx context.Context, report func(name string)) bool {
	r := n.view.Load().Ring
	for _, t := range r.ConsistentTypes() {
		prefix := strings.TrimSuffix(ring.Key{Type: t.Name}.Name(), "\x00") // The suffix is the length of the empty bucket name.
		for partition, after := 0, prefix; partition < r.Partitions(); {
			names, err := n.nextNames(prefix, storage.Key{Partition: uint16(partition), Name: after})
			compare := func(ctx context.Context, i int) error { return n.compareKey(ctx, names[i], t.N, report) }
			switch err = cmp.Or(err, n.repair.throttle.Wait(ctx, len(names)), concurrent.Each(ctx, len(names), len(names), compare)); {
			case err != nil:
				n.log.Info("could not compare the linearizable keys with the other owners yet; will retry", "err", err)
				if timeutil.Sleep(ctx, time.Second) != nil {
					return false
				}
			case len(names) == keysComparedAtOnce:
				after = names[len(names)-1]
			default:
				partition, after = partition+1, prefix
			}
		}
	}
	return true
}

// nextNames returns the first local names that follow after and have the prefix. It leaves corrupt records to anti-entropy.
func (n *Node) nextNames(prefix string, after storage.Key) (names []string, err error) {
	err = n.store.Scan(storage.Scan{Partition: after.Partition, After: after, Visit: func(i storage.Item) bool {
		isWanted := i.Err == nil && strings.HasPrefix(i.Key.Name, prefix)
		if isWanted {
			names = append(names, i.Key.Name)
		}
		return i.Err != nil || isWanted && len(names) < keysComparedAtOnce
	}})
	return names, err
}

// compareKey runs a round if the owners of a key have different states with the same ballot, which their digests cannot show.
func (n *Node) compareKey(ctx context.Context, name string, nVal int, report func(string)) error {
	key, err := ring.ParseName(name)
	if err != nil {
		return err
	}
	replicas, err := n.coordinator.Explain(ctx, key, nVal)
	var merged vclock.Object
	for _, r := range replicas {
		merged, _ = vclock.Merge(merged, r.Object)
		err = cmp.Or(err, r.Err)
	}
	if err != nil || merged.Conflicts() == 0 {
		return err
	}
	winner, err := register.FindWinner(merged)
	if winner != nil {
		report(name) // This comes first, because the round destroys the evidence.
	}
	return cmp.Or(err, n.linearizable.Resolve(ctx, key, settleTimeout+cas.TransferTime(merged.Size()), winner))
}

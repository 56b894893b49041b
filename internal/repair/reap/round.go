package reap

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
)

// requestTimeout limits one request of a round. The drain step waits for client requests, which can
// continue for 10 s after their response.
const requestTimeout = 30 * time.Second

// round is the leader's state in one attempt to prove that some records may be reaped.
type round struct {
	*Reaper
	view      *cluster.View
	rollVotes []vote // the votes of the roll step, by member index
	epoch     uint64 // final from the promise step on
}

// leadRound runs one reaping round if any records are due in the partitions that this node leads.
// It proves that no older copies of those records exist, and then has all owners drop the records.
// An error means that the round was aborted. more is true if further records are due, so that
// another round should follow immediately.
func (r *Reaper) leadRound(ctx context.Context, view *cluster.View) (more bool, err error) {
	if len(r.duePartitions(view, r.dueCutoff())) == 0 {
		return false, nil
	}
	if err := checkClusterReady(view); err != nil {
		return false, err
	}
	rnd := &round{Reaper: r, view: view}
	if rnd.rollVotes, err = rnd.runStep(ctx, stepRequest{Step: stepRoll}); err != nil {
		return false, err
	}
	cutoff, err := rnd.chooseCutoffAndEpoch(rnd.rollVotes)
	if err != nil {
		return false, err
	}
	results, more, err := r.findDue(ctx, view, cutoff)
	defer func() {
		for _, f := range results {
			r.finishSearch(f)
		}
	}()
	if err != nil {
		return false, err
	}
	var partitions []uint16
	for _, f := range results {
		if err := rnd.excludeUnverified(ctx, f, cutoff); err != nil {
			return false, err
		}
		if len(f.records) > 0 {
			partitions = append(partitions, f.partition)
		}
	}
	if len(partitions) > 0 {
		if err := rnd.proveNoOlderCopies(ctx, results, partitions); err != nil {
			return false, err
		}
	}
	for _, f := range results {
		if err := rnd.dropOnAllOwners(ctx, f); err != nil {
			return false, err
		}
	}
	for _, f := range results {
		if err := rnd.freeOnAllOwners(ctx, f, cutoff); err != nil {
			return false, err
		}
	}
	hasUnsettled, err := rnd.settle(ctx, results)
	return err == nil && (hasUnsettled || more && len(partitions) > 0), err
}

// checkClusterReady returns an error if no round can succeed, because a membership change is in
// progress or a member is down.
func checkClusterReady(view *cluster.View) error {
	if !view.Ring.Settled() {
		return errors.New("a membership change is in progress")
	}
	for i, m := range view.Ring.Members() {
		if i != view.Self && !view.Alive[i] {
			return fmt.Errorf("member %s is down", m.Name)
		}
	}
	return nil
}

// proveNoOlderCopies runs the round's steps from stepLook to stepConfirm (see the package comment),
// in which all members durably store the round's epoch for the given partitions. If it returns nil,
// no copy that is older than the verified records exists anywhere in the cluster. It removes the
// records that have hints from the search results.
func (rnd *round) proveNoOlderCopies(ctx context.Context, results []*searchResult, partitions []uint16) error {
	before, err := rnd.runStep(ctx, stepRequest{Step: stepLook})
	if err != nil {
		return err
	}
	if _, err := rnd.runStep(ctx, stepRequest{Step: stepDrain}); err != nil {
		return err
	}
	for _, v := range before {
		rnd.epoch = max(rnd.epoch, v.StoreEpoch+1)
	}
	after, err := rnd.runStep(ctx, stepRequest{Step: stepPromise, Epoch: rnd.epoch})
	if err != nil {
		return err
	}
	for i := range after {
		// A late request may have left a hint that was delivered twice, and the second delivery may
		// still be in flight.
		if after[i].HandedOff != before[i].HandedOff {
			return fmt.Errorf("member %s transferred writes to other nodes while tombstones were being reaped; will retry", rnd.view.Ring.Members()[i].Name)
		}
	}
	if err := rnd.excludeHinted(ctx, results, after); err != nil {
		return err
	}
	note := stepRequest{Step: stepNote, Epoch: rnd.epoch, Partitions: partitions, Buckets: bucketSlotsOf(results)}
	if _, err := rnd.runStep(ctx, note); err != nil {
		return err
	}
	// A member that starts with an old data directory after this step learns the epoch from any
	// member that it connects to.
	_, err = rnd.runStep(ctx, stepRequest{Step: stepConfirm})
	return err
}

// clockSlack allows for the delay of the members' responses when their clocks are compared.
const clockSlack = 5 * time.Second

// chooseCutoffAndEpoch returns the time up to which records are due by the clocks of all members.
// It also sets the round's epoch halfway between the cutoff and the current time, so that the epoch
// separates reaped values from later ones even if clocks differ.
//
// It fails if a clock is far ahead. An epoch in the future would make later writes subject to
// revalidation, and epochs never decrease.
func (rnd *round) chooseCutoffAndEpoch(votes []vote) (cutoff int64, err error) {
	cutoff, slowest, fastest := never, 0, 0
	for i, v := range votes {
		cutoff, rnd.epoch = min(cutoff, v.Cutoff), max(rnd.epoch, uint64(max(0, v.Cutoff+v.Now)/2))
		if v.Now < votes[slowest].Now {
			slowest = i
		}
		if v.Now > votes[fastest].Now {
			fastest = i
		}
	}
	if int64(rnd.epoch) > votes[slowest].Now+clockSlack.Milliseconds() {
		members, apart := rnd.view.Ring.Members(), time.Duration(votes[fastest].Now-votes[slowest].Now)*time.Millisecond
		return 0, fmt.Errorf("the clock of member %s is %v ahead of the clock of %s",
			members[fastest].Name, apart.Round(time.Second), members[slowest].Name)
	}
	return cutoff, nil
}

// runStep has all members perform one step of the round concurrently, and returns their votes by
// member index. It fails if a member does not respond, refuses to reap, sees different owners, or
// has restarted since the round's first step.
func (rnd *round) runStep(ctx context.Context, s stepRequest) ([]vote, error) {
	members := rnd.view.Ring.Members()
	votes := make([]vote, len(members))
	s.ByKey = true
	return votes, cmp.Or(forEachMember(rnd.view, func(i int) error {
		v := &votes[i]
		switch err := rnd.callJSON(ctx, rnd.view, i, cluster.KindReapStep, s, v); {
		case err != nil:
			return err
		case v.Objection != "":
			return fmt.Errorf("member %s %s", members[i].Name, v.Objection)
		case v.Owners != ownersVersionOf(rnd.view):
			return fmt.Errorf("member %s has a different ring version or different n_val settings", members[i].Name)
		case rnd.rollVotes != nil && v.Run != rnd.rollVotes[i].Run:
			return fmt.Errorf("member %s restarted while tombstones were being reaped; will retry", members[i].Name)
		}
		return nil
	})...)
}

// excludeUnverified removes the records from f that some owner does not confirm as identical and
// due. Anti-entropy repairs those that differ, so that a later round can reap them. Linearizable
// keys that only need a Paxos round are added to f.unsettled. It sets mustStay in the other records.
func (rnd *round) excludeUnverified(ctx context.Context, f *searchResult, cutoff int64) error {
	var kept []record
	for records := range rnd.splitIntoPages(f.records) {
		responses, err := rnd.callOwners(ctx, cluster.KindReapVerify, pageRequest{ownersVersionOf(rnd.view), f.partition, uint64(cutoff), records})
		if err != nil {
			return err
		}
		for i, rec := range records {
			refused := slices.ContainsFunc(responses, func(a []byte) bool {
				return len(a) != len(records) || a[i] == verifyRefused || a[i] > verifyMustStay
			})
			switch {
			case refused:
				f.postponed = append(f.postponed, rec)
			case slices.ContainsFunc(responses, func(a []byte) bool { return a[i] == verifyUnsettled }):
				f.postponed = append(f.postponed, rec)
				f.unsettled = append(f.unsettled, rec.name)
			default:
				rec.mustStay = rec.keptUntil > cutoff || slices.ContainsFunc(responses, func(a []byte) bool { return a[i] == verifyMustStay })
				kept = append(kept, rec)
			}
		}
	}
	f.records = kept
	return nil
}

// dropOnAllOwners has the owners drop the records of f, page by page. All owners drop a page at the
// same time, because anti-entropy would otherwise copy the records back. After a scan, it then starts
// the partition's cooldown, unless the memory budget has left due records for the next round.
func (rnd *round) dropOnAllOwners(ctx context.Context, f *searchResult) error {
	unneeded := slices.DeleteFunc(slices.Clone(f.records), func(rec record) bool { return rec.mustStay })
	for records := range rnd.splitIntoPages(unneeded) {
		if _, err := rnd.callOwners(ctx, cluster.KindReapDrop, pageRequest{ownersVersionOf(rnd.view), f.partition, rnd.epoch, records}); err != nil {
			return err
		}
	}
	if f.scanned > 0 && (!f.truncated || len(f.records) == 0) {
		rnd.cooldowns[f.partition] = cooldownAfter(f, rnd.view.Ring.Partitions())
	}
	return nil
}

// splitIntoPages yields pages of records that have the same n_val, and therefore the same owners.
func (rnd *round) splitIntoPages(records []record) func(yield func([]record) bool) {
	return func(yield func([]record) bool) {
		for len(records) > 0 {
			size, n := 1, rnd.view.N(records[0].name)
			for size < min(len(records), pageRecords) && rnd.view.N(records[size].name) == n {
				size++
			}
			if !yield(records[:size]) {
				return
			}
			records = records[size:]
		}
	}
}

// callOwners sends a page to its owners concurrently, and returns their responses. It leaves out
// this node for KindReapVerify unless the page has a linearizable key or is verified for the second
// time. It fails if any call fails.
func (rnd *round) callOwners(ctx context.Context, kind cluster.Kind, p pageRequest) ([][]byte, error) {
	owners, request := rnd.view.Ring.Owners(p.partition, rnd.view.N(p.records[0].name)), p.encode()
	if kind == cluster.KindReapVerify && !slices.ContainsFunc(p.records, func(rec record) bool { return rec.isRegister || rec.mustStay }) {
		// The leader has just read its own records, but not whether they are clean.
		owners = slices.DeleteFunc(slices.Clone(owners), func(m int) bool { return m == rnd.view.Self })
	}
	responses := make([][]byte, len(owners))
	return responses, cmp.Or(runParallel(len(owners), func(i int) (err error) {
		responses[i], err = rnd.callMember(ctx, rnd.view, owners[i], kind, request)
		return err
	})...)
}

// runParallel calls f concurrently for each i from 0 to n-1, and returns the errors by index.
func runParallel(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return errs
}

// forEachMember calls f concurrently for every member, including this node, and returns the errors
// by member index.
func forEachMember(view *cluster.View, f func(member int) error) []error {
	return runParallel(len(view.Ring.Members()), f)
}

// callMember sends a request to the member with the given index, which may be this node.
func (r *Reaper) callMember(ctx context.Context, view *cluster.View, member int, kind cluster.Kind, request []byte) (response []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if member == view.Self {
		response, err = r.Serve(ctx, kind, request)
	} else {
		response, err = r.cfg.Call(ctx, view.UUID(member), kind, request)
	}
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", view.Ring.Members()[member].Name, err)
	}
	return response, nil
}

// callJSON is like callMember for a request and a response in JSON. response must be a pointer.
func (r *Reaper) callJSON(ctx context.Context, view *cluster.View, member int, kind cluster.Kind, request, response any) error {
	b, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if b, err = r.callMember(ctx, view, member, kind, b); err != nil {
		return err
	}
	return json.Unmarshal(b, response)
}

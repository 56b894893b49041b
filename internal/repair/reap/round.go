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

// answerWithin bounds one question. A drain waits for requests, which go on for 10 s after their answer.
const answerWithin = 30 * time.Second

// round is one attempt to prove that some records may go.
type round struct {
	*Reaper
	view   *cluster.View
	roll   []word // by member
	number uint64 // final from the promise on
}

// lead runs a round if records are due. more says that another round is worth while at once.
func (r *Reaper) lead(ctx context.Context, v *cluster.View) (more bool, err error) {
	if len(r.duePartitions(v, r.cutoff())) == 0 {
		return false, nil
	}
	if err := obstacle(v); err != nil {
		return false, err
	}
	x := &round{Reaper: r, view: v}
	if x.roll, err = x.take(ctx, step{Step: stepRoll}); err != nil {
		return false, err
	}
	cutoff, err := x.readClocks(x.roll)
	if err != nil {
		return false, err
	}
	all, more, err := r.findDue(ctx, v, cutoff)
	if err != nil {
		return false, err
	}
	var partitions []uint16
	for _, f := range all {
		if err := x.keepVouched(ctx, f, cutoff); err != nil {
			return false, err
		}
		if len(f.records) > 0 {
			partitions = append(partitions, f.partition)
		}
	}
	if len(partitions) > 0 {
		if err := x.prove(ctx, all, partitions); err != nil {
			return false, err
		}
	}
	for _, f := range all {
		if err := x.dropEverywhere(ctx, f); err != nil {
			return false, err
		}
	}
	return more && len(partitions) > 0, nil
}

// obstacle returns why no round can succeed, as far as the view tells.
func obstacle(v *cluster.View) error {
	if !v.Ring.Settled() {
		return errors.New("a membership change is in progress")
	}
	for i, m := range v.Ring.Members() {
		if i != v.Self && !v.Alive[i] {
			return fmt.Errorf("member %s is down", m.Name)
		}
	}
	return nil
}

// prove returns nil if nothing is left anywhere that is older than what the owners have vouched for. It removes from all
// the records for which there are hints.
func (x *round) prove(ctx context.Context, all []*found, partitions []uint16) error {
	before, err := x.take(ctx, step{Step: stepLook})
	if err != nil {
		return err
	}
	if _, err := x.take(ctx, step{Step: stepDrain}); err != nil {
		return err
	}
	for _, w := range before {
		x.number = max(x.number, w.Promised+1)
	}
	after, err := x.take(ctx, step{Step: stepPromise, Number: x.number})
	if err != nil {
		return err
	}
	for i := range after {
		// A late request may have left a hint that was delivered twice, and the second one is still on its way.
		if after[i].Passed != before[i].Passed {
			return fmt.Errorf("member %s transferred writes to other nodes while tombstones were being reaped; will retry", x.view.Ring.Members()[i].Name)
		}
	}
	if err := x.keepUnhinted(ctx, all, after); err != nil {
		return err
	}
	if _, err := x.take(ctx, step{Step: stepNote, Number: x.number, Partitions: partitions}); err != nil {
		return err
	}
	// A member that starts with an old directory after this hears the number from whomever it meets.
	_, err = x.take(ctx, step{Step: stepConfirm})
	return err
}

// clockSlack allows for answers that take their time.
const clockSlack = 5 * time.Second

// readClocks returns the instant up to which records are due by all clocks. It gives the round a number halfway between that
// and now, so that the number parts reaped values from later ones although clocks differ. A number in the future would put
// later writes in question, and numbers never fall. So a clock that is far off ends the round.
func (x *round) readClocks(words []word) (cutoff int64, err error) {
	cutoff, slowest, fastest := never, 0, 0
	for i, w := range words {
		cutoff, x.number = min(cutoff, w.Cutoff), max(x.number, uint64(max(0, w.Cutoff+w.Now)/2))
		if w.Now < words[slowest].Now {
			slowest = i
		}
		if w.Now > words[fastest].Now {
			fastest = i
		}
	}
	if int64(x.number) > words[slowest].Now+clockSlack.Milliseconds() {
		members, apart := x.view.Ring.Members(), time.Duration(words[fastest].Now-words[slowest].Now)*time.Millisecond
		return 0, fmt.Errorf("the clock of member %s is %v ahead of the clock of %s",
			members[fastest].Name, apart.Round(time.Second), members[slowest].Name)
	}
	return cutoff, nil
}

// take has every member take a step, and returns their words if the round may go on.
func (x *round) take(ctx context.Context, s step) ([]word, error) {
	members := x.view.Ring.Members()
	words := make([]word, len(members))
	s.ByKey = true
	return words, cmp.Or(eachMember(x.view, func(i int) error {
		w := &words[i]
		switch err := x.askJSON(ctx, x.view, i, cluster.KindReapStep, s, w); {
		case err != nil:
			return err
		case w.Objection != "":
			return fmt.Errorf("member %s %s", members[i].Name, w.Objection)
		case w.Owners != ownersOf(x.view):
			return fmt.Errorf("member %s has a different ring version or different n_val settings", members[i].Name)
		case x.roll != nil && w.Run != x.roll[i].Run:
			return fmt.Errorf("member %s restarted while tombstones were being reaped; will retry", members[i].Name)
		}
		return nil
	})...)
}

// keepVouched leaves in f the records for which all their owners vouch. Repair makes the others equal.
func (x *round) keepVouched(ctx context.Context, f *found, cutoff int64) error {
	var kept []record
	for records := range x.pages(f.records) {
		answers, err := x.askOwners(ctx, cluster.KindReapVouch, page{ownersOf(x.view), f.partition, uint64(cutoff), records})
		if err != nil {
			return err
		}
		for i, rec := range records {
			if slices.ContainsFunc(answers, func(a []byte) bool { return len(a) != len(records) || a[i] != 1 }) {
				f.staying.add(rec.instants)
			} else {
				kept = append(kept, rec)
			}
		}
	}
	f.records = kept
	return nil
}

// dropEverywhere has the owners drop page after page. They do it at the same time, or an exchange would hand it back.
func (x *round) dropEverywhere(ctx context.Context, f *found) error {
	for records := range x.pages(f.records) {
		if _, err := x.askOwners(ctx, cluster.KindReapDrop, page{ownersOf(x.view), f.partition, x.number, records}); err != nil {
			return err
		}
	}
	x.dropped(f)
	if !f.full || len(f.records) == 0 {
		x.rests[f.partition] = restAfter(f, x.view.Ring.Partitions())
	}
	return nil
}

// pages cuts records into pages of one n_val each, and so of the same owners.
func (x *round) pages(records []record) func(yield func([]record) bool) {
	return func(yield func([]record) bool) {
		for len(records) > 0 {
			size, n := 1, x.view.N(records[0].name)
			for size < min(len(records), pageRecords) && x.view.N(records[size].name) == n {
				size++
			}
			if !yield(records[:size]) {
				return
			}
			records = records[size:]
		}
	}
}

// askOwners returns the answers of the owners of a page.
func (x *round) askOwners(ctx context.Context, kind cluster.Kind, p page) ([][]byte, error) {
	owners, question := x.view.Ring.Owners(p.partition, x.view.N(p.records[0].name)), p.encode()
	if kind == cluster.KindReapVouch {
		// The leader has just read its own records.
		owners = slices.DeleteFunc(slices.Clone(owners), func(m int) bool { return m == x.view.Self })
	}
	answers := make([][]byte, len(owners))
	return answers, cmp.Or(atOnce(len(owners), func(i int) (err error) {
		answers[i], err = x.ask(ctx, x.view, owners[i], kind, question)
		return err
	})...)
}

// atOnce calls f with 0 to n-1 side by side, and returns the outcomes.
func atOnce(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return errs
}

func eachMember(v *cluster.View, f func(member int) error) []error {
	return atOnce(len(v.Ring.Members()), f)
}

// ask asks a member, which may be this node.
func (r *Reaper) ask(ctx context.Context, v *cluster.View, member int, kind cluster.Kind, question []byte) (answer []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	if member == v.Self {
		answer, err = r.Serve(ctx, kind, question)
	} else {
		answer, err = r.cfg.Call(ctx, v.UUID(member), kind, question)
	}
	if err != nil {
		return nil, fmt.Errorf("member %s: %w", v.Ring.Members()[member].Name, err)
	}
	return answer, nil
}

func (r *Reaper) askJSON(ctx context.Context, v *cluster.View, member int, kind cluster.Kind, question, answer any) error {
	b, err := json.Marshal(question)
	if err != nil {
		return err
	}
	if b, err = r.ask(ctx, v, member, kind, b); err != nil {
		return err
	}
	return json.Unmarshal(b, answer)
}

package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/repair/dataloss"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	recoveryMachines = 7
	recoveryKeys     = 12 // per bucket
	episodesPerRun   = 4

	plainBucket    = "plain"    // has the default n_val
	otherBucket    = "other"    // has the n_val of the plan
	expiringBucket = "sessions" // has a short ttl, so that every partition has something to reap
)

// isRecoverySeed reports whether a seed stands for a recovery history.
func isRecoverySeed(seed uint64) bool { return seed >= firstReapingSeed && seed%3 == 0 }

// recovery is a history in which an operator deals with one mishap after another.
type recovery struct {
	c      *Cluster
	rng    *rand.Rand
	ledger *ledger
	log    func(format string, args ...any)
	out    Outcome

	snapshots []snapshot // copies of data directories, since the last loss
	backups   []string   // likewise
	names     int        // counts values, buckets and directories, so that each has its own name

	// The running episode sets these.
	forced    bool // the operator has used --force, and has accepted a loss
	mayReport bool // members have lost copies that could have been the only ones
}

// runRecovery runs a recovery history inside the bubble of t.
func runRecovery(t *testing.T, seed uint64) Outcome {
	rng, start := rand.New(rand.NewPCG(seed, 0x7ec0)), time.Now()
	var trace lines
	p := plan{seed: seed, nodes: []int{1, 1, 1, 2, 3, 3, 5, 6}[rng.IntN(8)], nval: []int{1, 2, 3, 3, 5}[rng.IntN(5)], reaps: true}
	p.spare, p.zones = recoveryMachines-p.nodes, 3*rng.IntN(2)
	r := &recovery{rng: rng, ledger: newLedger(), out: Outcome{Faults: map[string]int{}}}
	r.log = func(format string, args ...any) {
		fmt.Fprintf(&trace, "%8.3fs "+format+"\n", append([]any{time.Since(start).Seconds()}, args...)...)
	}
	r.c = newCluster(t, p, rng, slog.New(slog.NewTextHandler(&trace, &slog.HandlerOptions{Level: slog.LevelWarn})))
	defer time.Sleep(time.Minute) // as in Run
	defer r.c.close()
	if r.setProps(otherBucket, map[string]any{"n_val": p.nval}) && r.setProps(expiringBucket, map[string]any{"ttl": "1s"}) {
		r.work(3 * time.Second)
		for done := 0; r.verify() && done < episodesPerRun; done++ {
			r.playEpisode()
		}
	}
	r.out.Work = r.c.total()
	if t.Failed() {
		t.Logf("what happened:\n%s", trace.String())
	}
	t.Logf("seed %d, recovery, %d nodes at first, n_val %d: %v", seed, p.nodes, p.nval, r.out)
	return r.out
}

// playEpisode draws episodes until one is possible.
func (r *recovery) playEpisode() {
	total := 0
	for _, e := range episodes {
		total += e.weight
	}
	for {
		roll := r.rng.IntN(total)
		e := episodes[slices.IndexFunc(episodes, func(e episode) bool { roll -= e.weight; return roll < 0 })]
		if members := len(r.c.up()); members >= e.least && members <= e.most {
			r.log("== %s, with %d members", e.name, members)
			r.out.Faults[e.name]++
			e.play(r)
			return
		}
	}
}

// verify waits until the cluster has converged, and checks the rule of these histories: unless the
// operator has used --force, every acknowledged write is readable, or the cluster reports data loss. A
// report without a cause is a violation too, since it would make the rule meaningless.
func (r *recovery) verify() bool {
	now, ok := r.converge()
	if !ok {
		return false
	}
	problems, reports := r.ledger.check(now), r.reports()
	if len(reports) > 0 && !r.mayReport {
		r.c.t.Errorf("data loss is reported without a cause: %v", reports)
	}
	if len(reports) == 0 && !r.forced {
		for _, p := range problems {
			r.c.t.Errorf("%s, and no data loss is reported", p)
		}
	}
	lost := len(reports) > 0 || r.forced
	if lost && !r.c.t.Failed() {
		r.log("forced: %v, reports: %v, %d problems", r.forced, reports, len(problems))
		if len(problems) > 0 {
			r.out.Faults["losses that were reported or forced"]++
		}
		if now, ok = r.recoverFromLoss(reports); !ok {
			return false
		}
	}
	r.ledger.rebase(now, lost)
	r.forced, r.mayReport = false, false
	return !r.c.t.Failed()
}

// converge heals the network, waits until nothing is left to repair, and returns what all owners have.
func (r *recovery) converge() (now contents, ok bool) {
	r.c.net.HealAll()
	if !r.c.finish() {
		return nil, false
	}
	why := ""
	converged := func() bool { now, why = r.readAll(); return why == "" }
	for range 2 { // in between, gossip spreads the last start and the last report
		time.Sleep(3 * time.Second)
		if !r.c.within(3*patience, "convergence", converged) {
			r.c.t.Error(why)
			return nil, false
		}
	}
	return now, true
}

// readAll returns the values of all keys, or why the cluster has not converged.
func (r *recovery) readAll() (_ contents, why string) {
	for _, i := range r.c.up() {
		if n, _ := r.c.running(i); n == nil || n.Ready() != nil {
			return nil, r.c.machines[i].name + " is not ready"
		} else if todo := unfinished(n); todo != "" {
			return nil, r.c.machines[i].name + ": " + todo
		}
	}
	now := contents{}
	n, _ := r.c.running(r.c.up()[0])
	for _, key := range recoveryKeyList() {
		copies, err := n.Coordinator().Explain(context.Background(), key, r.nVal(key))
		if err != nil {
			return nil, err.Error()
		}
		for _, c := range copies {
			if c.Err != nil || !slices.Equal(valuesOf(c.Object), valuesOf(copies[0].Object)) {
				return nil, fmt.Sprintf("the owners of %v differ: %v", key, c.Err)
			}
		}
		if values := valuesOf(copies[0].Object); len(values) > 0 {
			now[key] = values
		}
	}
	return now, ""
}

// reports returns the unacknowledged data loss, which all members have to agree on.
func (r *recovery) reports() (first []dataloss.Incident) {
	for at, i := range r.c.up() {
		n, _ := r.c.running(i)
		if own := n.DataLoss(); at == 0 {
			first = own
		} else if len(own) != len(first) {
			r.c.t.Errorf("%s reports %v, and another member %v", r.c.machines[i].name, own, first)
		}
	}
	return first
}

func recoveryKeyList() (all []ring.Key) {
	for _, bucket := range []string{plainBucket, otherBucket} {
		for i := range recoveryKeys {
			all = append(all, ring.Key{Type: ring.DefaultType, Bucket: bucket, Key: fmt.Sprint("k", i)})
		}
	}
	return all
}

func (r *recovery) nVal(key ring.Key) int {
	if key.Bucket == otherBucket {
		return r.c.plan.nval
	}
	return ring.DefaultN
}

func valuesOf(o vclock.Object) (values []string) {
	for _, s := range o.Shown() {
		if !s.Deleted {
			values = append(values, string(s.Value))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// newName returns a name that this history has not used. Only the operator's goroutine calls it.
func (r *recovery) newName(prefix string) string {
	r.names++
	return fmt.Sprint(prefix, r.names)
}

// work lets clients read and write for a while.
func (r *recovery) work(length time.Duration) { r.during(func() { time.Sleep(length) }) }

// during lets clients read and write through random nodes while the operator does something.
func (r *recovery) during(operator func()) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var done [clients]Outcome
	for i := range done {
		name, rng := r.newName("c"), rand.New(rand.NewPCG(r.rng.Uint64(), 1))
		running.Go(func() {
			// Clients slow down during a long wait, which would otherwise add many writes and no new cases.
			for pause := 200 * time.Millisecond; ctx.Err() == nil; pause += 50 * time.Millisecond {
				done[i].Operations++
				if r.readAndWrite(rng, fmt.Sprint(name, "-", done[i].Operations)) {
					done[i].Acknowledged++
				}
				select {
				case <-ctx.Done():
				case <-time.After(time.Duration(rng.Int64N(int64(pause)))):
				}
			}
		})
	}
	operator()
	stop()
	running.Wait()
	for _, d := range done {
		r.out.add(d)
	}
}

// readAndWrite replaces or deletes a random key with the default quorums. If the key cannot be read,
// the value is written without a context. It reports whether the write was acknowledged.
func (r *recovery) readAndWrite(rng *rand.Rand, value string) bool {
	keys, members := recoveryKeyList(), r.c.up()
	key, at := keys[rng.IntN(len(keys))], members[rng.IntN(len(members))]
	o := quorum.Options{N: r.nVal(key), R: quorum.LevelQuorum, W: quorum.LevelQuorum, DW: quorum.LevelQuorum, NotFoundOK: true,
		Sloppy: true, Timeout: time.Second}
	var got quorum.GetResult
	if !r.c.ask(at, func(c *quorum.Coordinator) (err error) {
		got, err = c.Get(context.Background(), quorum.GetRequest{Key: key, Options: o})
		return err
	}) {
		got = quorum.GetResult{}
	}
	req := quorum.PutRequest{Key: key, Context: got.Object.Context(), ContentType: "text/plain", Attempt: 1, Options: o}
	req.RequestID = vclock.NewRequestID()
	if req.Deleted = len(valuesOf(got.Object)) > 0 && rng.IntN(4) == 0; req.Deleted {
		value = ""
	} else {
		req.Value = []byte(value)
	}
	e := r.ledger.begin(key, value, valuesOf(got.Object))
	var res quorum.PutResult
	ok := r.c.ask(at, func(c *quorum.Coordinator) (err error) {
		res, err = c.Put(context.Background(), req)
		return err
	})
	if ok {
		r.ledger.acknowledge(e, r.c.isOldRing(res.Receipt.Ring))
	}
	return ok
}

// setProps sets bucket properties through some member.
func (r *recovery) setProps(bucket string, values map[string]any) bool {
	return r.c.await("the properties of "+bucket, func() bool { return r.c.setProps(r.runningMember(), bucket, values) == nil })
}

// runningMember returns a random member whose node runs.
func (r *recovery) runningMember() int {
	running := slices.DeleteFunc(r.c.up(), func(i int) bool { n, _ := r.c.running(i); return n == nil || n.View() == nil })
	if len(running) == 0 {
		return r.c.up()[0]
	}
	return running[r.rng.IntN(len(running))]
}

// expireAndReap writes short-lived values through one node, and waits long enough for a round of reaping.
func (r *recovery) expireAndReap(at int) {
	for i := range 40 {
		// Failures do not matter: the values only give the partitions something to reap.
		if _, status, err := r.c.putHTTP(at, expiringBucket, fmt.Sprint("s", i), "timeout=200", "v", nil); err != nil || status != http.StatusNoContent {
			break
		}
	}
	time.Sleep(5 * time.Second)
}

// request sends an operator's request to a machine, and returns the status and the body. The status is 0
// if there was no response.
func (c *Cluster) request(i int, method, path, body string) (int, string) {
	req, err := http.NewRequest(method, "http://"+c.machines[i].host+":80"+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("Content-Type", "application/json")
	operator := *c.http
	operator.Timeout = time.Minute
	resp, err := operator.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	var text strings.Builder
	if err := resp.Write(&text); err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, text.String()
}

// isOldRing reports whether only an old copy of a data directory can have this ring version.
func (c *Cluster) isOldRing(version uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return version < c.minRing
}

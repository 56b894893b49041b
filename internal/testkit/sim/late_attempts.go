package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/ring"
)

// The guarantee about late first attempts assumes that only one node fails, so a history checks it at its end, when all
// other faults have healed. One node is paused with the first attempts of several writes, while the other nodes serve the
// second attempts and later writes. The paused node then gets its attempts in reverse order, and before it
// hears from the other owners. It also gets attempts without a request id, whose clients have closed their connections.

const (
	lateSiblingsBucket = "late-siblings"
	lateLWWBucket      = "late-lww"
	counterType        = "late-counters"
	// manyLaterWrites exceeds the number of retries that a key remembers.
	manyLaterWrites = 70
)

// lateWrite is one write of a lateCase. An empty value means a delete.
type lateWrite struct {
	value  string
	isLate bool // the first attempt waits at the paused node
}

// lateCase is a series of acknowledged writes to one key.
type lateCase struct {
	name      string
	bucket    string
	isCounter bool
	writes    []lateWrite
	want      string // the final value, or "" for none
}

func lateCases(rng *rand.Rand) []lateCase {
	late, prompt := func(v string) lateWrite { return lateWrite{v, true} }, func(v string) lateWrite { return lateWrite{v, false} }
	cases := []lateCase{
		{"increments", "late", true, []lateWrite{late("1"), late("10"), prompt("100")}, "111"},
		{"deleted-counter", "late", true, []lateWrite{late("1"), prompt("")}, ""},
		{"recreated-counter", "late", true, []lateWrite{prompt("1"), late(""), prompt("10")}, "10"},
	}
	buckets := []string{lateSiblingsBucket, lateLWWBucket}
	for _, bucket := range buckets {
		cases = append(cases,
			lateCase{"replaced", bucket, false, []lateWrite{late("a"), late("b")}, "b"},
			lateCase{"deleted", bucket, false, []lateWrite{late("a"), late("")}, ""},
			lateCase{"recreated", bucket, false, []lateWrite{prompt("a"), late(""), late("b")}, "b"})
	}
	if rng.IntN(3) == 0 {
		writes := append([]lateWrite{late("a")}, slices.Repeat([]lateWrite{prompt("b")}, manyLaterWrites)...)
		cases = append(cases, lateCase{"busy", buckets[rng.IntN(2)], false, writes, "b"})
	}
	return cases
}

// lateAttempts runs the cases against one paused node.
type lateAttempts struct {
	c           *Cluster
	ring        *ring.Ring
	paused      int           // a machine
	via         int           // the machine that receives the prompt attempts
	isForwarded bool          // via owns none of the keys, and itself sends the first attempts to the paused node
	forwarded   int           // the number of those attempts
	queueTime   time.Duration // how long the late attempts then wait for their turn, in an overload history
	ids         atomic.Int64
	abandoned   []*abandonedKey
}

// lateKey is a lateCase with its key and its progress.
type lateKey struct {
	lateCase
	path    string
	held    []func()
	isAcked bool // a majority of the owners have acknowledged every write
}

// checkLateAttempts returns the number of keys that it has checked, and the number of writes that were forwarded to the paused
// node. All faults must be healed, and createAbandonedTypes must have succeeded.
func (c *Cluster) checkLateAttempts(rng *rand.Rand, wantsForwarding bool) (checked, forwarded int) {
	active := c.activeMachines()
	if min(len(active), c.observeRings().N()) < ring.DefaultN ||
		!c.createBucketType(counterType, `{"props":{"datatype":"counter"}}`) ||
		!c.waitFor("a last-write-wins bucket", func() bool {
			return !slices.ContainsFunc(active, func(i int) bool { return c.setProps(i, lateLWWBucket, map[string]any{"allow_mult": false}) != nil })
		}) {
		return 0, 0
	}
	c.resetUnopposedClock()
	n, _ := c.runningNode(active[0])
	l := &lateAttempts{c: c, ring: n.View().Ring}
	// With so few partitions, a random node may be the first owner of none.
	owners := l.ring.Owners(uint16(rng.IntN(l.ring.Partitions())), ring.DefaultN)
	l.paused = l.machineOf(owners[0])
	l.isForwarded = wantsForwarding && len(active) > len(owners)
	others := slices.DeleteFunc(active, func(i int) bool {
		isOwner := slices.ContainsFunc(owners, func(m int) bool { return l.machineOf(m) == i })
		return i == l.paused || l.isForwarded && isOwner
	})
	l.via = others[rng.IntN(len(others))]
	c.machines[l.paused].disk.isFast.Store(l.isForwarded) // A forwarding node avoids an owner whose commits were slow.
	var keys []*lateKey
	for _, test := range lateCases(rng) {
		bucketType := ring.DefaultType
		if test.isCounter {
			bucketType = counterType
		}
		if path := l.chooseKey(bucketType, test.bucket, test.name); path != "" {
			keys = append(keys, &lateKey{lateCase: test, path: strings.TrimPrefix(path, "/v1")})
		}
	}
	for i, test := range abandonedCases {
		k := &abandonedKey{abandonedCase: test, path: l.chooseKey(test.bucketType, "late", fmt.Sprint("abandoned", i, "-"))}
		if k.path != "" && k.connect(c, l.via)(k.first, "w=all&pw=all", 5*time.Second) != nil {
			l.abandoned = append(l.abandoned, k)
		}
	}
	if l.isForwarded {
		time.Sleep(longLeaseTime)
	}
	if c.overload != nil {
		l.queueTime = time.Duration(rng.IntN(4500)) * time.Millisecond
	}
	l.run(keys, 1600*time.Millisecond+time.Duration(rng.IntN(1<<rng.IntN(13)))*time.Millisecond)
	for _, k := range keys {
		if k.isAcked {
			l.check(k)
			checked++
		}
	}
	for _, k := range l.abandoned {
		if k.later != nil {
			k.check(c, false)
			checked++
		}
	}
	return checked, l.forwarded
}

func (l *lateAttempts) machineOf(member int) int {
	return l.c.machineNamed(l.ring.Members()[member].Name)
}

// keyPath returns the path of a key below /v1.
func keyPath(bucketType, bucket, key string) string {
	if bucketType == counterType || bucketType == setType {
		return "/v1/types/" + bucketType + "/buckets/" + bucket + "/datatypes/" + key
	}
	return "/v1/types/" + bucketType + "/buckets/" + bucket + "/keys/" + key
}

// chooseKey returns the path of a key whose first owner is the paused node, or "" if no preference list is suitable.
func (l *lateAttempts) chooseKey(bucketType, bucket, prefix string) string {
	for i := range 200 {
		key := ring.Key{Type: bucketType, Bucket: bucket, Key: fmt.Sprint(prefix, i)}
		owners := l.ring.Owners(l.ring.Partition(key.Name()), ring.DefaultN)
		viaOwns := slices.ContainsFunc(owners, func(m int) bool { return l.machineOf(m) == l.via })
		if l.machineOf(owners[0]) == l.paused && !(l.isForwarded && viaOwns) {
			return keyPath(bucketType, bucket, key.Key)
		}
	}
	return ""
}

// run pauses the node for at least the given time, and waits until its late attempts have ended.
func (l *lateAttempts) run(keys []*lateKey, pause time.Duration) {
	c, host := l.c, l.c.machines[l.paused].host
	var wg sync.WaitGroup
	target := l.paused
	if l.isForwarded {
		target = l.via
	}
	var abandon []func()
	for _, k := range l.abandoned {
		send := k.connect(c, target)
		abandon = append(abandon, func() {
			send(k.undoing, "", 500*time.Millisecond)
			time.Sleep(minLease)
			k.later = k.connect(c, l.via)(k.final, "pw=quorum", 5*time.Second)
		})
	}
	startClients := func() {
		for _, f := range abandon {
			wg.Go(f)
		}
		for _, k := range keys {
			wg.Go(func() { k.isAcked = l.writeAll(k) })
		}
	}

	if l.isForwarded {
		// A node forwards a write only to an owner that has just responded, so the pause must begin after that response.
		log := c.startReplicaLog()
		log.holdForwards(c.machines[l.via].name)
		startClients()
		time.Sleep(timeUntilForwarded + 4*c.plan.zoneDelay)
		l.pause()
		for _, receiver := range log.releaseForwards() {
			if receiver == c.machines[l.paused].name {
				l.forwarded++
			}
		}
	} else {
		l.pause()
		startClients()
	}

	time.Sleep(pause)
	wg.Wait()
	if l.queueTime > 0 {
		c.overload.startBurst(l.paused, l.queueTime, &wg)
	}
	c.net.Resume(host)
	for _, k := range keys {
		wg.Go(func() {
			for _, send := range slices.Backward(k.held) {
				wg.Go(send)
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	time.Sleep(50 * time.Millisecond)
	c.net.HealAll()
	wg.Wait()
	time.Sleep(5 * time.Second) // The forwarded attempts end within their timeout.
}

// pause pauses the node, and keeps it from hearing the other owners when it resumes.
func (l *lateAttempts) pause() {
	c := l.c
	host := c.machines[l.paused].host
	c.net.Pause(host)
	for i, m := range c.machines {
		if i != l.paused && (i != l.via || !l.isForwarded) {
			c.net.Cut(m.host, host)
		}
	}
}

// writeAll sends the writes of a key, holds their first attempts back, and reports whether all were acknowledged.
func (l *lateAttempts) writeAll(k *lateKey) bool {
	for _, w := range k.writes {
		method, path, body, header := http.MethodPut, k.path, w.value, jsonHeader.Clone()
		header.Set("X-Cartwheel-Request-Id", l.c.timedID(uint64(l.ids.Add(1))))
		switch {
		case w.value == "":
			method, path = http.MethodDelete, strings.Replace(path, "/datatypes/", "/keys/", 1)
		case k.isCounter:
			method, body = http.MethodPost, `{"increment":`+w.value+`}`
		case k.bucket == lateSiblingsBucket:
			resp := l.c.send(l.via, http.MethodGet, k.path+"?pr=quorum", "", nil)
			if resp.Status != http.StatusOK && resp.Status != http.StatusNotFound {
				return false
			}
			header.Set("X-Riak-Vclock", resp.Header.Get("X-Riak-Vclock"))
		}
		attempt := func(via int, number string) int {
			header := header.Clone()
			header.Set("X-Cartwheel-Attempt", number)
			resp := l.c.send(via, method, path+"?pw=quorum&timeout=5000", body, header)
			isExpected := slices.Contains([]int{0, http.StatusNoContent, http.StatusNotFound, http.StatusServiceUnavailable}, resp.Status)

			// These histories reap at once, so a round may have removed the record of an earlier attempt.
			isLawfulRefusal := l.c.plan.reaps && number != "1" && resp.Header.Get("X-Cartwheel-Error-Code") == "outcome_unknown"
			if !isExpected && !isLawfulRefusal {
				l.c.t.Errorf("attempt %s of %s %s: %v", number, method, path, resp)
			}
			return resp.Status
		}
		number := "2"
		if w.isLate && l.isForwarded {
			number = "1"
		} else if w.isLate {
			k.held = append(k.held, func() { attempt(l.paused, "1") }) // Its client has gone, so it may fail.
		}
		if attempt(l.via, number) != http.StatusNoContent {
			return false
		}
	}
	return true
}

// check fails the test unless all owners together have the value that the acknowledged writes have left.
func (l *lateAttempts) check(k *lateKey) {
	status, body := l.c.readFromAllOwners(k.path)
	var counter struct{ Value json.Number }
	if k.isCounter && json.Unmarshal([]byte(body), &counter) == nil {
		body = counter.Value.String()
	}
	if k.want == "" && status != http.StatusNotFound || k.want != "" && body != k.want {
		l.c.t.Errorf("a late first attempt at %s has changed %s (forwarded: %v): status %d and %q, want %q",
			l.c.machines[l.paused].name, k.path, l.isForwarded, status, body, k.want)
	}
}

// readFromAllOwners repeats a read until all owners reply, and fails the test if they never do.
func (c *Cluster) readFromAllOwners(path string) (status int, body string) {
	c.waitFor("all owners of "+path+" to reply", func() bool {
		resp := c.send(c.activeMachines()[0], http.MethodGet, path+"?r=all&pr=all", "", nil)
		status, body = resp.Status, resp.Body
		return status != 0 && status != http.StatusServiceUnavailable
	})
	return status, body
}

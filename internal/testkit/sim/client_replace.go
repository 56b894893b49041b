package sim

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"cartwheel/ring"
)

// replaceBucket is served through /v1, and has the default properties.
const replaceBucket = "replaced"

// replaceClient writes without contexts. Each key gets a write with a request id, and then a later write. The first attempt
// of the first write is delayed, and that write is also retried at the end. Neither attempt may replace the later write.
// Other keys get attempts without a request id, which the client abandons.
type replaceClient struct {
	c   *Cluster
	h   *History
	rng *rand.Rand

	keys    int
	pending []replacedKey // the keys that checkConverged has not seen
	checked int

	mu        sync.Mutex // guards abandoned
	abandoned []*abandonedKey
}

// replacedKey is a key whose two writes were acknowledged one after the other.
type replacedKey struct {
	name           string
	earlier, later *write
}

// run writes new keys until the deadline, and waits for the delayed attempts.
func (s *replaceClient) run(until time.Time) {
	var delayed sync.WaitGroup
	defer delayed.Wait()
	for time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(8*s.c.plan.maxThinkMillis)) * time.Millisecond)
		s.keys++
		k := replacedKey{name: fmt.Sprint("k", s.keys)}
		seed, name := s.rng.Uint64(), fmt.Sprint("abandoned", s.keys)
		delayed.Go(func() { s.abandonAndOverwrite(name, rand.New(rand.NewPCG(seed, 0))) })
		idHeader := []string{"X-Cartwheel-Request-Id", "Idempotency-Key"}[s.rng.IntN(2)]
		id := fmt.Sprintf("%032x", s.keys)
		if s.keys%2 == 0 {
			id = s.c.timedID(uint64(s.keys))
		}
		headerOf := func(attempt int) map[string]string {
			return map[string]string{idHeader: id, "X-Cartwheel-Attempt": fmt.Sprint(attempt)}
		}
		var previous int // the machine of the previous attempt
		attempt := func(n int, quorums string) func() *write {
			via := s.rng.IntN(len(s.c.machines))
			// With an N per zone, a first attempt reads only its own zone, so the acknowledged attempt must go there too.
			for p := s.c.plan; n == 2 && p.isReplicationHistory() && p.zones > 0 && p.zoneOf(via) != p.zoneOf(previous); {
				via = (via + 1) % len(s.c.machines)
			}
			previous = via
			return s.prepare(via, k.name, "earlier", quorums, headerOf(n))
		}
		sendLater := func(send func() *write) {
			delay := time.Duration(s.rng.IntN(1<<s.rng.IntN(13))) * time.Millisecond
			delayed.Go(func() {
				time.Sleep(delay)
				send()
			})
		}
		sendLater(attempt(1, s.randomQuorums()))
		k.earlier = attempt(2, "")()
		via, quorums := s.rng.IntN(len(s.c.machines)), s.randomQuorums()
		k.later = s.prepare(via, k.name, "later", quorums, nil)()

		// A retry is most dangerous at an isolated node that has the later write, but has missed the earlier one.
		followsLaterWrite := s.rng.IntN(2) == 0
		if followsLaterWrite {
			sendLater(s.prepare(via, k.name, "earlier", quorums, headerOf(3)))
		} else {
			sendLater(attempt(3, s.randomQuorums()))
		}

		// No read can be sure to find an attempt that fewer than a majority of the owners have acknowledged.
		if k.earlier != nil && k.later != nil && k.earlier.receipt.Primaries > k.earlier.receipt.N/2 {
			s.pending = append(s.pending, k)
		}
	}
}

func (s *replaceClient) randomQuorums() string {
	return []string{"", "&w=1", "&r=1&w=1"}[s.rng.IntN(3)]
}

// prepare returns a function that sends a put to a machine. That function returns nil unless the put is acknowledged.
func (s *replaceClient) prepare(via int, key, value, quorums string, header map[string]string) func() *write {
	return func() *write {
		start := time.Now()
		receipt, status, err := s.c.putHTTP(via, replaceBucket, key, "timeout=3000"+quorums, value, header)
		description := fmt.Sprintf("the %s write of %s at %s (%s, %+v)", value, key, s.c.machines[via].name, start.Format(timeFormat), receipt)
		switch {
		case status == http.StatusNoContent && err == nil:
			return &write{start: start, acked: time.Now(), receipt: receipt, description: description}
		case status == http.StatusConflict && s.c.plan.reaps: // A timed retry is older than the short delay of reaping.
		case status != 0 && status != http.StatusServiceUnavailable:
			s.c.t.Errorf("%s: status %d, error %v", description, status, err)
		}
		return nil
	}
}

// checkConverged verifies that the later writes have survived, unless a fault may have destroyed a replica of either write.
func (s *replaceClient) checkConverged(counts map[string]int) {
	for _, k := range s.abandoned {
		counts[k.check(s.c, s.h.mayBeLost(k.later))]++
	}
	for _, k := range s.pending {
		if s.h.readMayMiss(k.earlier, time.Now()) || s.h.mayBeLost(k.later) {
			continue
		}
		_, body := s.c.readFromAllOwners("/v1/buckets/" + replaceBucket + "/keys/" + k.name)
		if s.checked++; body != "later" && !strings.Contains(body, `"value":"later"`) {
			s.c.t.Errorf("a retry has replaced a later write: %s followed %s, but the key has %s", k.later.description, k.earlier.description, body)
		}
	}
	s.pending, s.abandoned = nil, nil
}

// A forwarded write can outlive its client by minLease, or by maxLease for up to longLeaseTime after its owner was slow.
const minLease, maxLease, longLeaseTime = time.Second, 5 * time.Second, 10 * time.Second

// call is a request without a request id.
type call struct{ method, body string }

// abandonedCase is a series of three writes. The client abandons the second write, which would undo the third.
type abandonedCase struct {
	bucketType            string
	first, undoing, final call
}

const lwwType, setType = "late-lww", "late-sets"

var abandonedCases = []abandonedCase{
	{ring.DefaultType, call{"PUT", `"first"`}, call{"PUT", `"earlier"`}, call{"PUT", `"later"`}},
	{ring.DefaultType, call{"PUT", `"first"`}, call{"DELETE", ""}, call{"PUT", `"later"`}},
	{lwwType, call{"PUT", `"first"`}, call{"PUT", `"earlier"`}, call{"PUT", `"later"`}},
	{lwwType, call{"PUT", `"first"`}, call{"DELETE", ""}, call{"PUT", `"later"`}},
	{setType, call{"POST", `{"add":"later"}`}, call{"POST", `{"remove":"later"}`}, call{"POST", `{"add":"later"}`}},
}

func (c *Cluster) createAbandonedTypes() bool {
	return c.createBucketType(lwwType, `{"props":{"allow_mult":false}}`) && c.createBucketType(setType, `{"props":{"datatype":"set"}}`)
}

// abandonedKey is an abandonedCase with its key and its progress.
type abandonedKey struct {
	abandonedCase
	path, attempts string // attempts describes the requests for failure messages
	later          *write // the final write, once it is acknowledged
	// When the final write was sent, a forwarded attempt may still have had a lease, or the clocks may have disagreed.
	isWithinLease, isSkewed bool
}

// connect opens a connection to a machine, and returns a function that uses it for one request. Like curl, that function closes
// the connection once its patience has run out. It returns nil unless the write is acknowledged.
func (k *abandonedKey) connect(c *Cluster, via int) func(r call, query string, patience time.Duration) *write {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := c.net.Host(clientHost).Dial(ctx, c.machines[via].host+":80")
	return func(r call, query string, patience time.Duration) (w *write) {
		if err != nil {
			return nil
		}
		defer conn.Close()
		start, outcome := time.Now(), "no response"
		_ = conn.SetDeadline(start.Add(patience)) // On a broken connection, the read fails too.
		fmt.Fprintf(conn, "%s %s?%s HTTP/1.1\r\nHost: sim\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			r.method, k.path, query, len(r.body), r.body)
		if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err == nil {
			outcome = resp.Status
			if receipt, err := parseReceipt(resp.Header.Get("X-Cartwheel-Receipt")); err == nil && resp.StatusCode < 300 {
				w = &write{start: start, acked: time.Now(), receipt: receipt}
			}
		}
		k.attempts += fmt.Sprintf("\n%s %v at %s: %s after %v", start.Format(timeFormat), r, c.machines[via].name, outcome, time.Since(start))
		return w
	}
}

// abandonAndOverwrite runs a random case through random machines. If the first attempt of its second write is not acknowledged,
// it retries that write, and adds the key to s.abandoned after the final write.
func (s *replaceClient) abandonAndOverwrite(name string, rng *rand.Rand) {
	k := &abandonedKey{abandonedCase: abandonedCases[rng.IntN(len(abandonedCases))]}
	k.path = keyPath(k.bucketType, replaceBucket, name)
	send := func(r call, idle time.Duration) *write {
		attempt := k.connect(s.c, rng.IntN(len(s.c.machines)))
		time.Sleep(idle) // A paused host accepts no connections, so the fault must begin after the connection was opened.
		// A close within 250 ms of the request would not count.
		return attempt(r, []string{"", "w=1", "r=1&w=1"}[rng.IntN(3)], time.Duration(260+rng.IntN(1<<(5+rng.IntN(7))))*time.Millisecond)
	}
	if send(k.first, 0) == nil || send(k.undoing, time.Duration(rng.IntN(2000))*time.Millisecond) != nil {
		return
	}
	send(k.undoing, 0)
	leftAt := time.Now()
	if k.bucketType != ring.DefaultType && rng.IntN(2) == 0 {
		time.Sleep(maxLease)
	}
	for range 3 {
		if k.later = send(k.final, 0); k.later != nil {
			k.isWithinLease, k.isSkewed = k.later.start.Sub(leftAt) < maxLease, s.c.hasUnopposedClock.Load()
			s.mu.Lock()
			defer s.mu.Unlock()
			s.abandoned = append(s.abandoned, k)
			return
		}
	}
}

// check fails the test if the final write has been undone without an excuse. It returns the name under which the key is counted.
func (k *abandonedKey) check(c *Cluster, mayBeLost bool) string {
	status, body := c.readFromAllOwners(k.path)
	switch hasSurvived := strings.Contains(body, `"later"`); {
	case hasSurvived && strings.Contains(body, `"earlier"`):
		return "kept with a sibling"
	case hasSurvived:
		return "kept"
	case mayBeLost:
		return "lost with a disk"
	case k.bucketType == lwwType && k.isSkewed:
		return "undone after clock skew"
	case k.bucketType != ring.DefaultType && k.isWithinLease:
		return "undone within a lease"
	}
	c.t.Errorf("an abandoned attempt has undone a later write: %s has status %d and %q after these requests:%s", k.path, status, body, k.attempts)
	return "undone"
}

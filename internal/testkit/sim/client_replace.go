package sim

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"
)

// replaceBucket is served through /v1, and has the default properties.
const replaceBucket = "replaced"

// replaceClient writes without contexts. Each key gets a write with a request id, and then a later write. The first attempt
// of the first write is delayed, and that write is also retried at the end. Neither attempt may replace the later write.
type replaceClient struct {
	c   *Cluster
	h   *History
	rng *rand.Rand

	keys    int
	pending []replacedKey // the keys that checkConverged has not seen
	checked int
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
		idHeader := []string{"X-Cartwheel-Request-Id", "Idempotency-Key"}[s.rng.IntN(2)]
		var previous int // the machine of the previous attempt
		attempt := func(n int, quorums string) func() *write {
			via := s.rng.IntN(len(s.c.machines))
			// With an N per zone, a first attempt reads only its own zone, so the acknowledged attempt must go there too.
			for p := s.c.plan; n == 2 && p.isReplicationHistory() && p.zones > 0 && p.zoneOf(via) != p.zoneOf(previous); {
				via = (via + 1) % len(s.c.machines)
			}
			previous = via
			return s.prepare(via, k.name, "earlier", quorums, map[string]string{idHeader: fmt.Sprintf("%032x", s.keys), "X-Cartwheel-Attempt": fmt.Sprint(n)})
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
		quorums := s.randomQuorums()
		k.later = s.prepare(s.rng.IntN(len(s.c.machines)), k.name, "later", quorums, nil)()
		sendLater(attempt(3, s.randomQuorums()))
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
		case status != 0 && status != http.StatusServiceUnavailable:
			s.c.t.Errorf("%s: status %d, error %v", description, status, err)
		}
		return nil
	}
}

// checkConverged verifies that the later writes have survived, unless a fault may have destroyed a replica of either write.
func (s *replaceClient) checkConverged() {
	for _, k := range s.pending {
		if s.h.readMayMiss(k.earlier, time.Now()) || s.h.mayBeLost(k.later) {
			continue
		}
		var body string
		if !s.c.waitFor("all owners of "+k.name+" to reply", func() bool {
			var err error
			body, err = s.c.getHTTP(s.c.activeMachines()[0], replaceBucket, k.name, "r=all&pr=all")
			return err == nil && !strings.Contains(body, `"status":503`)
		}) {
			return
		}
		if s.checked++; body != "later" && !strings.Contains(body, `"value":"later"`) {
			s.c.t.Errorf("a retry has replaced a later write: %s followed %s, but the key has %s", k.later.description, k.earlier.description, body)
		}
	}
	s.pending = nil
}

package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/quorum"
)

// newBucket is a bucket whose properties one node changes while another node handles its first
// write. This tests a race: n_val may change only while a bucket is empty, but no node can be
// certain that it is empty.
type newBucket struct {
	bucket string
	*write // the write of the bucket's only key
}

// newBucketClient creates buckets, and races the first write to each bucket against a change of its
// properties.
type newBucketClient struct {
	c       *Cluster
	h       *History
	rng     *rand.Rand
	buckets []*newBucket
}

const newBucketKey = "k"

// run creates buckets until the deadline. It does nothing unless the plan enables this client.
func (s *newBucketClient) run(until time.Time) {
	for s.c.plan.newBuckets && time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(3000)) * time.Millisecond)
		b := &newBucket{bucket: fmt.Sprintf("t%02d", len(s.buckets))}
		s.buckets = append(s.buckets, b)
		change := map[string]any{"n_val": 1 + s.rng.IntN(5), "allow_mult": s.rng.IntN(2) == 0}
		via, other, pause := s.rng.IntN(len(s.c.machines)), s.rng.IntN(len(s.c.machines)), time.Duration(s.rng.IntN(40))*time.Millisecond
		b.write = &write{start: time.Now(), description: fmt.Sprintf("the first write of bucket %s, sent to %s while %s set %v",
			b.bucket, s.c.machines[via].name, s.c.machines[other].name, change)}
		var wg sync.WaitGroup
		wg.Go(func() {
			// The outcome does not matter, as long as all nodes agree on the properties in the end.
			_ = s.c.setProps(other, b.bucket, change)
		})
		time.Sleep(pause)
		receipt, status, err := s.c.putHTTP(via, b.bucket, newBucketKey, "w=quorum&pw=quorum&timeout=3000", b.bucket, nil)
		if err == nil && status == http.StatusNoContent {
			b.acked, b.receipt = time.Now(), receipt
		}
		wg.Wait()
	}
}

// checkConverged verifies that all nodes have the same properties for each new bucket, and that
// each acknowledged write is readable through every node.
func (s *newBucketClient) checkConverged() {
	for _, b := range s.buckets {
		want, reason := s.agreedProps(b.bucket)
		// Retry, because a node that was partitioned fetches the properties only every few seconds.
		for try := 0; reason != "" && try < 6; try++ {
			time.Sleep(10 * time.Second)
			want, reason = s.agreedProps(b.bucket)
		}
		if reason != "" {
			s.c.t.Errorf("bucket %s: %s", b.bucket, reason)
		}
		if b.acked.IsZero() || s.h.mayBeLost(b.write) || fmt.Sprint(want["n_val"]) == "1" && s.h.hasDiskLossAfter(b.start) {
			continue
		}
		for _, i := range s.c.activeMachines() {
			m := s.c.machines[i]
			if resp := s.readFromAllOwners(i, b.bucket); resp.Body != b.bucket {
				s.c.t.Errorf("bucket %s: acknowledged write is lost: %s: n_val is %v, and %s responds with %v", b.bucket, b.describe(),
					want["n_val"], m.name, resp)
				break
			}
		}
	}
}

// agreedProps returns the bucket's properties. If the nodes disagree, reason describes the first
// difference.
func (s *newBucketClient) agreedProps(bucket string) (want map[string]any, reason string) {
	for _, i := range s.c.activeMachines() {
		m := s.c.machines[i]
		got, err := s.c.getProps(i, bucket)
		if want == nil {
			want = got
		}
		if err != nil || !maps.EqualFunc(got, want, func(a, b any) bool { return fmt.Sprint(a) == fmt.Sprint(b) }) {
			return want, fmt.Sprintf("%s has the properties %v (error: %v), but another node has %v", m.name, got, err, want)
		}
	}
	return want, ""
}

// readFromAllOwners reads the bucket's key with PR=all through the given machine. It retries a
// quorum failure, because the read may itself discover a corrupt record, after which that owner
// refuses reads until anti-entropy has repaired it.
func (s *newBucketClient) readFromAllOwners(via int, bucket string) (resp nodetest.Response) {
	for range 10 {
		resp = s.c.send(via, http.MethodGet, objectPath(bucket, newBucketKey, "r=all&pr=all"), "", nil)
		if resp.Status != 0 && !strings.Contains(resp.Body, "unsatisfied") {
			break
		}
		time.Sleep(10 * time.Second)
	}
	return resp
}

// putHTTP writes a text value through the HTTP API of machine i. status is 0 if there was no
// response. receipt is set only if status is 204, and err reports a malformed receipt.
func (c *Cluster) putHTTP(i int, bucket, key, query, value string, header map[string]string) (
	receipt quorum.Receipt, status int, err error) {
	all := http.Header{"Content-Type": {"text/plain"}}
	for name, value := range header {
		all.Set(name, value)
	}
	resp := c.send(i, http.MethodPut, objectPath(bucket, key, query), value, all)
	if resp.Status == http.StatusNoContent {
		receipt, err = parseReceipt(resp.Header.Get("X-Cartwheel-Receipt"))
	}
	return receipt, resp.Status, err
}

func objectPath(bucket, key, query string) string {
	path := "/buckets/" + bucket + "/keys/" + key + "?" + query
	if bucket == replaceBucket {
		return "/v1" + path
	}
	return path
}

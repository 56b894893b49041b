package sim

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"cartwheel/quorum"
)

// tenant is a bucket whose properties are changed while its first write is made, at another node.
// n_val can change only while a bucket is empty, and whether it is, nobody knows for sure.
type tenant struct {
	bucket string
	*write // of its only key
}

// tenants makes such buckets.
type tenants struct {
	c   *Cluster
	h   *History
	rng *rand.Rand
	all []*tenant
}

const tenantKey = "k"

// run works until the deadline.
func (s *tenants) run(until time.Time) {
	for s.c.plan.tenants && time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(3000)) * time.Millisecond)
		t := &tenant{bucket: fmt.Sprintf("t%02d", len(s.all))}
		s.all = append(s.all, t)
		change := map[string]any{"n_val": 1 + s.rng.IntN(5), "allow_mult": s.rng.IntN(2) == 0}
		at, other, pause := s.rng.IntN(len(s.c.machines)), s.rng.IntN(len(s.c.machines)), time.Duration(s.rng.IntN(40))*time.Millisecond
		t.write = &write{start: time.Now(), what: fmt.Sprintf("the first write of bucket %s, made at %s while %s set %v",
			t.bucket, s.c.machines[at].name, s.c.machines[other].name, change)}
		var wg sync.WaitGroup
		wg.Go(func() {
			// Whether it is taken, refused or unknown: all nodes have to agree in the end.
			_ = s.c.setProps(other, t.bucket, change)
		})
		time.Sleep(pause)
		receipt, status, err := s.c.putHTTP(at, t.bucket, tenantKey, "w=quorum&pw=quorum&timeout=3000", t.bucket, nil)
		if err == nil && status == http.StatusNoContent {
			t.acked, t.receipt = time.Now(), receipt
		}
		wg.Wait()
	}
}

// settled demands that all nodes have the same properties, and every acknowledged write.
func (s *tenants) settled() {
	for _, t := range s.all {
		want, why := s.agreed(t.bucket)
		for range 6 { // a node that was cut off asks for them every few seconds
			if why == "" {
				break
			}
			time.Sleep(10 * time.Second)
			want, why = s.agreed(t.bucket)
		}
		if why != "" {
			s.c.t.Errorf("bucket %s: %s", t.bucket, why)
		}
		if t.acked.IsZero() || s.h.excused(t.write) || fmt.Sprint(want["n_val"]) == "1" && s.h.lostAfter(t.start) {
			continue
		}
		for _, i := range s.c.up() {
			m := s.c.machines[i]
			if value, err := s.read(i, t.bucket); value != t.bucket {
				s.c.t.Errorf("bucket %s: acknowledged and lost: %s: n_val is %v, and %s answers %q (%v)", t.bucket, t.story(),
					want["n_val"], m.name, value, err)
				break
			}
		}
	}
}

// agreed returns the properties that all nodes have, or which one has others.
func (s *tenants) agreed(bucket string) (want map[string]any, why string) {
	for _, i := range s.c.up() {
		m := s.c.machines[i]
		got, err := s.c.props(i, bucket)
		if want == nil {
			want = got
		}
		if err != nil || !maps.EqualFunc(got, want, func(a, b any) bool { return fmt.Sprint(a) == fmt.Sprint(b) }) {
			return want, fmt.Sprintf("%s has %v (%v), elsewhere it is %v", m.name, got, err, want)
		}
	}
	return want, ""
}

// read reads at all owners. The read itself may meet a damaged record: then an owner refuses until it has
// compared itself with the others.
func (s *tenants) read(at int, bucket string) (value string, err error) {
	for range 10 {
		value, err = s.c.getHTTP(at, bucket, tenantKey, "r=all&pr=all")
		if err == nil && !strings.Contains(value, "unsatisfied") {
			break
		}
		time.Sleep(10 * time.Second)
	}
	return value, err
}

// putHTTP stores a text at machine i. The receipt is set with status 204.
func (c *Cluster) putHTTP(i int, bucket, key, query, value string, header map[string]string) (
	receipt quorum.Receipt, status int, err error) {
	req, err := http.NewRequest(http.MethodPut, c.objectURL(i, bucket, key, query), strings.NewReader(value))
	if err != nil {
		return receipt, 0, err
	}
	req.Header.Set("Content-Type", "text/plain")
	for name, value := range header {
		req.Header.Set(name, value)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return receipt, 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNoContent {
		receipt, err = parseReceipt(resp.Header.Get("X-Cartwheel-Receipt"))
	}
	return receipt, resp.StatusCode, err
}

// getHTTP returns the text that machine i has, or what it answers instead.
func (c *Cluster) getHTTP(i int, bucket, key, query string) (string, error) {
	resp, err := c.http.Get(c.objectURL(i, bucket, key, query))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

func (c *Cluster) objectURL(i int, bucket, key, query string) string {
	return "http://" + c.machines[i].host + ":80/buckets/" + bucket + "/keys/" + key + "?" + query
}

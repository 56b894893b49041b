package faults

import (
	"context"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// These constants define the set workload. Half of the elements go to one hot key, and the rest are
// spread over the other keys.
const (
	setElements = 2000
	setClients  = 5
	setKeys     = 9

	setAddInterval = 55 * time.Millisecond // the minimum time between two adds of one client
	setTimeout     = "timeout=4000"        // longer than the delay that an unresponsive owner causes
)

func setKey(k int) string { return "set" + strconv.Itoa(k) }

// keyIndexOf returns the index of the key whose set stores the element.
func keyIndexOf(element int) int {
	if element%2 == 0 {
		return 0
	}
	return 1 + element/2%(setKeys-1)
}

// setWorkload adds elements to the sets in one bucket, and records which adds were acknowledged.
type setWorkload struct {
	bucket string
	acked  [setClients][]int // Each client owns its entry until all clients have finished.
}

func (r *setWorkload) ackedCount() (n int) {
	for _, list := range r.acked {
		n += len(list)
	}
	return n
}

// runClient adds the elements of client c one at a time, and records the acknowledged ones. A
// failed add is not retried, so its element may or may not be in the set.
func (r *setWorkload) runClient(httpClient *http.Client, n *e2e.Node, c int) {
	defer httpClient.CloseIdleConnections()
	next := time.Now()
	for e := c; e < setElements; e += setClients {
		o := e2e.Object{Bucket: r.bucket, Key: setKey(keyIndexOf(e)), Client: httpClient}
		set, ctx, err := readSet(o, n, "?"+setTimeout)
		if err == nil {
			set[e] = true
			var resp e2e.Response
			resp, err = o.Do(n, http.MethodPut, "?"+setTimeout, ctx, set.encode())
			if err == nil && resp.Status == http.StatusNoContent {
				r.acked[c] = append(r.acked[c], e)
			}
		}
		next = next.Add(setAddInterval)
		if late := time.Since(next); late > 0 {
			next = next.Add(late) // Do not catch up on the time that a partition has cost.
		}
		e2e.Sleep(context.Background(), time.Until(next))
	}
}

// checkNoneLost returns an error unless every node finds every acknowledged element.
func (r *setWorkload) checkNoneLost(httpClient *http.Client, nodes []*e2e.Node) error {
	for _, n := range nodes {
		lost, err := r.lostElements(httpClient, n)
		if err != nil {
			return err
		}
		if len(lost) > 0 {
			return fmt.Errorf("%d of %d acknowledged elements are missing at %s, such as %d", len(lost), r.ackedCount(), n.Name, lost[0])
		}
	}
	return nil
}

// lostElements reads the sets from all owners through node n, and returns the acknowledged elements
// that are missing.
func (r *setWorkload) lostElements(httpClient *http.Client, n *e2e.Node) (lost []int, err error) {
	var present elementSet
	for k := range setKeys {
		set, _, err := readSet(e2e.Object{Bucket: r.bucket, Key: setKey(k), Client: httpClient}, n, "?r=all&pr=all")
		if err != nil {
			return nil, fmt.Errorf("%s at %s: %w", setKey(k), n.Name, err)
		}
		for e, in := range set {
			present[e] = present[e] || in && keyIndexOf(e) == k
		}
	}
	for _, list := range r.acked {
		for _, e := range list {
			if !present[e] {
				lost = append(lost, e)
			}
		}
	}
	slices.Sort(lost)
	return lost, nil
}

// elementSet is a set of element numbers.
type elementSet [setElements]bool

func (s *elementSet) encode() string {
	var b strings.Builder
	for e, in := range s {
		if in {
			fmt.Fprintln(&b, e)
		}
	}
	return b.String()
}

func (s *elementSet) mergeValue(text string) error {
	for field := range strings.FieldsSeq(text) {
		e, err := strconv.Atoi(field)
		if err != nil || e < 0 || e >= setElements {
			return fmt.Errorf("%q is not an element", field)
		}
		s[e] = true
	}
	return nil
}

// readSet returns the union of a key's siblings, and the context for the next write.
func readSet(o e2e.Object, n *e2e.Node, query string) (set *elementSet, ctx string, err error) {
	set = new(elementSet)
	resp, err := o.Do(n, http.MethodGet, query, "", "")
	if err != nil {
		return nil, "", err
	}
	switch resp.Status {
	case http.StatusNotFound:
	case http.StatusOK:
		err = set.mergeValue(resp.Body)
	case http.StatusMultipleChoices:
		err = set.mergeSiblings(resp)
	default:
		err = fmt.Errorf("status %d: %s", resp.Status, resp.Body)
	}
	return set, resp.Context(), err
}

func (s *elementSet) mergeSiblings(resp e2e.Response) error {
	_, params, err := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if err != nil {
		return fmt.Errorf("read the siblings: %w", err)
	}
	parts := multipart.NewReader(strings.NewReader(resp.Body), params["boundary"])
	for {
		part, err := parts.NextPart()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the siblings: %w", err)
		}
		value, err := io.ReadAll(part)
		if err != nil {
			return fmt.Errorf("read a sibling: %w", err)
		}
		if err := s.mergeValue(string(value)); err != nil {
			return err
		}
	}
}

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/feed"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// rangeRequest performs a read of rangeClient, with all its pages, and stores the result in the rangeRead.
type rangeRequest struct {
	*rangeRead
	c     *Cluster
	h     *History
	rng   *rand.Rand
	via   int
	node  *node.Node
	codec *archive.Codec
}

// errReadFailed means that a read has failed in a way that the injected faults explain.
var errReadFailed = errors.New("sim: the range read has failed")

// rangeTimeout leaves a drop the time to wait for hinted handoff.
const rangeTimeout = 20 * time.Second

// send fails the test for an error that the injected faults cannot explain.
func (r *rangeRequest) send() (err error) {
	switch r.kind {
	case prefixDrop:
		err = r.drop()
	case backupRead:
		err = r.backUp()
	case feedReplay:
		err = r.replay()
	default:
		err = r.list()
	}

	if err != nil && !errors.Is(err, errReadFailed) {
		r.c.t.Errorf("%v: %v", r.rangeRead, err)
	}
	return err
}

// call returns the body of a successful response.
func (r *rangeRequest) call(method, path string, query url.Values) (string, error) {
	query.Set("partial", fmt.Sprint(r.isPartial))
	resp := r.c.sendWithin(rangeTimeout, r.via, method, path+"?"+query.Encode(), "", nil)

	hasLostZone := r.zone != "" && resp.Status == http.StatusBadRequest // N may no longer count per zone.
	reportsDataLoss := r.kind == backupRead && resp.Status == http.StatusConflict
	switch {
	case resp.Status == http.StatusOK:
		return resp.Body, nil
	case resp.Status == 0, resp.Status == http.StatusServiceUnavailable, hasLostZone, reportsDataLoss:
		return "", errReadFailed
	}
	return "", fmt.Errorf("%s?%s: %v", path, query.Encode(), resp)
}

// listBody is a list or a query of $key, or one part of a streamed list.
type listBody struct {
	Keys, Buckets []string
	Objects       []listedObject
	Count         int
	Gaps          []struct{ Partition uint16 }
	Continuation  string
	Error         string
}

type listedObject struct {
	Key, Value string
	Siblings   []listedObject
}

// listQuery returns the path and the parameters of a list or a query of $key, in one of their forms.
func (r *rangeRequest) listQuery() (path string, query url.Values, isSorted bool) {
	path, noun, limit := "/buckets/"+r.bucket+"/keys", "keys", "limit"
	query = url.Values{"prefix": {r.prefix}, "values": {fmt.Sprint(r.values)}, "scope": {string(coverage.Cluster)}}
	if r.zone != "" {
		query.Set("scope", string(coverage.Local))
	}

	switch r.kind {
	case bucketList:
		path, noun = "/types/"+r.typ+"/buckets", "buckets"
	case keyQuery:
		path, limit = fmt.Sprintf("/buckets/%s/index/$key/%s/%[2]s~", r.bucket, r.prefix), "max_results"
	case keyCounting:
		query.Set(noun, "count")
		return path, query, true
	}

	query.Set(noun, []string{"true", "stream"}[r.rng.IntN(2)])
	if r.kind == unsortedList || r.kind == bucketList && r.rng.IntN(2) == 0 {
		return path, query, false
	}

	query.Set("sort", "true")
	if r.rng.IntN(2) == 0 {
		query.Set(limit, fmt.Sprint(3+r.rng.IntN(20)))
	}
	return path, query, true
}

// list follows the continuations of a list or a query of $key to their end.
func (r *rangeRequest) list() (err error) {
	if r.zone, err = r.c.chooseScanZone(r.node, r.bucket, r.rng); err != nil {
		return errReadFailed
	}

	path, query, isSorted := r.listQuery()
	for {
		body, err := r.call(http.MethodGet, path, query)
		if err != nil {
			return err
		}

		continuation, err := r.addPage(body)
		if err != nil {
			return err
		}
		if continuation == "" {
			break
		}
		query.Set("continuation", continuation)
	}

	if !isSorted {
		r.sortHits()
	}
	return nil
}

// addPage adds the contents of a complete response to the result.
func (r *rangeRequest) addPage(body string) (continuation string, err error) {
	for parts := json.NewDecoder(strings.NewReader(body)); ; {
		var part listBody
		switch err := parts.Decode(&part); {
		case errors.Is(err, io.EOF):
			return continuation, nil
		case err != nil || part.Error != "":
			return "", fmt.Errorf("a response has ended normally with %q (%v)", body[max(0, len(body)-200):], err)
		}

		for _, name := range slices.Concat(part.Keys, part.Buckets) {
			r.hits = append(r.hits, newKeyHit(name, nil))
		}
		for _, o := range part.Objects {
			r.hits = append(r.hits, newKeyHit(o.Key, r.writesIn(o)))
		}
		for _, gap := range part.Gaps {
			r.gaps = append(r.gaps, gap.Partition)
		}
		r.count, continuation = part.Count, part.Continuation
	}
}

// writesIn returns the writes whose values a listed object has. Each value contains the description of its write.
func (r *rangeRequest) writesIn(o listedObject) (ids []vclock.RequestID) {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()

	for _, w := range r.h.writes {
		isOfWrite := func(value listedObject) bool { return strings.Contains(value.Value, w.description) }
		if w.key.Key == o.Key && (isOfWrite(o) || slices.ContainsFunc(o.Siblings, isOfWrite)) {
			ids = append(ids, w.id)
		}
	}
	return ids
}

// newKeyHit returns the hit for a key or a bucket, with the writes of its values.
func newKeyHit(name string, ids []vclock.RequestID) rangeHit {
	hit := rangeHit{termKey: termKey{key: name}, writes: map[vclock.RequestID]bool{}}
	for _, id := range ids {
		hit.writes[id] = true
	}
	return hit
}

// addObject adds a stored object to the result, if a read of its key would return a value.
func (r *rangeRequest) addObject(key string, o vclock.Object) {
	if shown := shownValues(o, r.c.plan.lastWriteWins); len(shown) > 0 {
		r.hits = append(r.hits, rangeHit{termKey: termKey{key: key}, writes: requestIDs(vclock.Object{Siblings: shown})})
	}
}

func (r *rangeRequest) sortHits() {
	slices.SortStableFunc(r.hits, func(a, b rangeHit) int { return a.compare(b.termKey) })
}

// drop succeeds only if the drop says that it is complete. Its cutoff is later than any wrong clock.
func (r *rangeRequest) drop() error {
	query := url.Values{"confirm": {r.bucket}, "prefix": {r.prefix}, "before": {"2999-01-01T00:00:00Z"}}
	body, err := r.call(http.MethodDelete, "/buckets/"+r.bucket+"/keys", query)
	if err == nil && !strings.Contains(body, `"done":true`) {
		return errReadFailed
	}
	return err
}

// backUp reads all partitions, either of the bucket or of the whole cluster.
func (r *rangeRequest) backUp() error {
	query := url.Values{}
	if r.rng.IntN(3) > 0 {
		query.Set("bucket", r.bucket)
	}

	for partition := range uint16(r.c.observeRings().Partitions()) {
		query.Set("partition", fmt.Sprint(partition))
		for query.Set("after", ""); ; {
			next, err := r.addBackupPage(partition, query)
			if err != nil {
				return err
			}
			if next == "" {
				break
			}
			query.Set("after", next)
		}
	}

	r.sortHits()
	return nil
}

func (r *rangeRequest) addBackupPage(partition uint16, query url.Values) (next string, err error) {
	body, err := r.call(http.MethodGet, "/backup", query)
	if err != nil {
		return "", err
	}

	header, blocks, err := archive.ReadPage(strings.NewReader(body))
	if r.isPartial && (header.MayMissWrites || len(header.Gaps) > 0) {
		r.gaps = append(r.gaps, partition)
	}

	for _, block := range blocks {
		entries, err := r.codec.Unpack(block)
		if err != nil {
			return "", err
		}

		for _, e := range entries {
			key, err := ring.ParseName(e.Name)
			if err != nil {
				return "", err
			}
			if name, isSelected := r.nameOf(key); isSelected {
				r.addObject(name, e.Object)
			}
		}
	}
	return string(header.Next), err
}

// replay follows a feed until it has sent the existing keys. mirror checks the errors of feeds, and their later events.
func (r *rangeRequest) replay() error {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()

	r.c.machines[r.via].disk.freeze.waitForThaw()
	w, err := r.node.Feed().Watch(ctx, feed.Options{Type: r.typ, Bucket: r.bucket, Prefix: r.prefix, Since: sinceAll})
	if err != nil {
		return errReadFailed
	}
	defer w.Close()
	r.zone = w.Zone()

	for w.IsListing() {
		update, err := w.Next(ctx)
		if err != nil {
			return errReadFailed
		}
		for _, e := range update.Events {
			r.addObject(e.Key, e.Object)
		}
	}

	if current, _ := r.c.runningNode(r.via); current != r.node {
		return errReadFailed
	}

	// If the list ends without a further key, the last update has events from the logs.
	r.sortHits()
	r.hits = slices.CompactFunc(r.hits, func(a, b rangeHit) bool { return a.key == b.key })
	return nil
}

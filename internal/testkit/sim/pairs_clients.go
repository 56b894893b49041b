package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"cartwheel/client"
)

const (
	lockLease = 6 * time.Second
	// lockBucketTTL ends before the first renewal of a lease.
	lockBucketTTL = time.Second
	// elementIndex has the suffix _num, so that a query fails while the index is not declared.
	elementIndex = "element_num"
)

func (p *pairs) forkRNG() *rand.Rand { return rand.New(rand.NewPCG(p.rng.Uint64(), 0)) }

// newClient returns a Go client that sends each request to a random machine, like a load balancer without
// health checks. The client keeps no connections, so it need not be closed.
func (p *pairs) newClient() *client.Client {
	c, rng := p.operator.c, p.forkRNG()
	var mu sync.Mutex // guards rng
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		active := c.activeMachines()
		mu.Lock()
		m := c.machines[active[rng.IntN(len(active))]]
		mu.Unlock()
		return c.net.Host("10.0.9.1").Dial(ctx, m.host+":80")
	}
	api, err := client.New(client.Config{Endpoints: []string{"http://cluster.invalid"}, Timeout: 500 * time.Millisecond, Retries: 1,
		OnWarning:  func(string) {},
		HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}})
	if err != nil {
		p.t.Fatal(err)
	}
	return api
}

// clientStep is one operation of a client. ctx is done when the clients are to stop. Faults make
// operations fail, so an error is only logged.
type clientStep func(ctx context.Context, rng *rand.Rand) error

// runClientsDuring runs all clients while the operator performs the actions in order.
func (p *pairs) runClientsDuring(actions ...func()) {
	p.firstKey++
	defer p.stepClockSoon()()

	steps := append(p.lockSteps(), p.queryOrRebuild, p.followFeed)
	for _, s := range p.sessions {
		steps = append(steps, s.step)
	}
	p.runSteps(steps, actions...)
}

// runSteps repeats each step in a goroutine of its own until the actions are done.
func (p *pairs) runSteps(steps []clientStep, actions ...func()) {
	ctx, stop := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	for _, step := range steps {
		rng := p.forkRNG()
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Duration(1+rng.IntN(400)) * time.Millisecond) {
				if err := step(ctx, rng); err != nil && ctx.Err() == nil {
					p.operator.log("%v", err)
				}
			}
		})
	}
	for _, action := range actions {
		action()
	}
	stop()
	running.Wait()
}

// lockSteps returns two clients that compete for one lock.
func (p *pairs) lockSteps() (steps []clientStep) {
	for range 2 {
		api := p.newClient()
		steps = append(steps, func(ctx context.Context, rng *rand.Rand) error {
			return p.holdLock(ctx, api, time.Duration(rng.IntN(3000))*time.Millisecond)
		})
	}
	return steps
}

// holdLock waits for the lock, and holds it for the given time or until its lease is lost.
func (p *pairs) holdLock(ctx context.Context, api *client.Client, d time.Duration) error {
	start := time.Now()
	lease, err := api.Lock(ctx, lockBucket.Key("job"), lockLease)
	if err != nil {
		return err
	}
	h := lockHold{call: span{start, time.Now()}, token: lease.Token()}
	select {
	case <-lease.Done():
	case <-time.After(d):
	}
	h.releasedAt = time.Now()
	p.record(func() { p.holds = append(p.holds, h) })
	p.countMeeting(featureLocks, p.ttl > 0 && time.Since(h.call.end) > lockBucketTTL, p.resolve != client.ResolveSiblings)
	return lease.Unlock(p.t.Context())
}

// keysInUse is the number of documents that the sessions write at a time. The window moves on, so that later
// writes cannot hide that the index or the feed has missed an earlier write.
const keysInUse = 3

// documentKeys returns all keys that the bucket of documents can have.
func (p *pairs) documentKeys() (keys []client.Key) {
	for i := 1; i < p.firstKey+keysInUse; i++ {
		keys = append(keys, documentBucket.Key(fmt.Sprint("k", i)))
	}
	return keys
}

// sessionClient reads and writes documents and a set in one session, mostly with quorums of one.
type sessionClient struct {
	p       *pairs
	name    string
	session *client.Session
}

func (s *sessionClient) step(_ context.Context, rng *rand.Rand) (err error) {
	keys := s.p.documentKeys()
	w := elementWrite{session: s.name, key: keys[len(keys)-1-rng.IntN(keysInUse)], ttl: s.p.ttl, isMajority: rng.IntN(3) == 0}
	var ownTTL time.Duration
	if rng.IntN(3) == 0 {
		w.key = setBucket.Key("set")
	} else if w.ttl > 0 && rng.IntN(2) == 0 {
		ownTTL = time.Duration(1+rng.IntN(12)) * time.Second
		w.ttl = min(w.ttl, ownTTL)
	}
	var read shown
	if kind := rng.IntN(5); kind < 3 {
		if read, err = s.read(w.key); err != nil || kind < 2 {
			return err
		}
	}
	if w.key.Bucket == documentBucket.Name {
		w.hasContext, w.replaces = read.context != "", read.elements
	}
	return s.write(w, read.context, ownTTL, rng.IntN(2) == 0)
}

func (s *sessionClient) read(key client.Key) (shown, error) {
	start := time.Now()
	got, err := s.p.read(s.session.Client, key, "1")
	if err == nil {
		s.observe("a read", key, start, got)
	}
	return got, err
}

// write stores a new element, and records the write and any value that it returns.
func (s *sessionClient) write(w elementWrite, readContext string, ownTTL time.Duration, returnValue bool) (err error) {
	p, element, q := s.p, 0, client.Quorum{W: "1"}
	if w.start = time.Now(); w.isMajority {
		q.W = "quorum"
	}
	p.record(func() { element, p.history.writes = len(p.history.writes), append(p.history.writes, w) })
	var got shown
	if w.key.Bucket == setBucket.Name {
		got, err = p.decodeSet(s.session.Apply(p.t.Context(), w.key, client.SetOp{Add: []string{strconv.Itoa(element)}},
			client.ApplyOptions{Quorum: q, ReturnValue: returnValue}))
	} else {
		value := client.Value{ContentType: "application/json", Body: fmt.Appendf(nil, "[%d]", element), TTL: ownTTL}
		opts := client.PutOptions{Quorum: q, Context: readContext, AddSibling: true, ReturnBody: returnValue}
		got, err = p.decodeDocument(s.session.Put(p.t.Context(), w.key, value, opts))
	}
	w.end, w.isAcked = time.Now(), err == nil
	p.record(func() { p.history.writes[element] = w })
	p.operator.log("%v: %s wrote %d from %v (w=%s, ttl %v, replaces %v), error %v", w.key, s.name, element, w.span, q.W, w.ttl, w.replaces, err)
	if len(got.elements) > 0 {
		s.observe("a write", w.key, w.start, got)
	}
	return nil
}

func (s *sessionClient) observe(request string, key client.Key, start time.Time, got shown) {
	p, o := s.p, observation{span{start, time.Now()}, s.name, request + " in " + s.name, key, got.elements}
	p.operator.log("%v (%v)", o, got.receipt)
	p.record(func() { p.history.observations = append(p.history.observations, o) })
	p.countMeeting(featureSessions, got.receipt.Expired > 0, got.receipt.Resolved != "")
}

// shown is the decoded response for a document or a set.
type shown struct {
	elements []int // sorted
	context  string
	receipt  client.Receipt
}

// read reads a document or a set with the quorum r. A missing key has no elements.
func (p *pairs) read(api *client.Client, key client.Key, r string) (got shown, err error) {
	if q := (client.Quorum{R: r}); key.Bucket == setBucket.Name {
		got, err = p.decodeSet(api.GetTyped(p.t.Context(), key, client.TypedGetOptions{Quorum: q}))
	} else {
		got, err = p.decodeDocument(api.Get(p.t.Context(), key, client.GetOptions{Quorum: q}))
	}
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		got = shown{receipt: missing.Receipt}
		if missing.Deleted { // Any other context covers nothing, so it must not excuse a missing element.
			got.context = missing.Context
		}
		return got, nil
	}
	return got, err
}

func (p *pairs) decodeSet(v *client.TypedValue, err error) (shown, error) {
	if err != nil {
		return shown{}, err
	}
	return shown{elements: p.elementsOf(client.Value{Body: v.JSON}), receipt: v.Receipt}, nil
}

func (p *pairs) decodeDocument(o *client.Object, err error) (shown, error) {
	if err != nil {
		return shown{}, err
	}
	return shown{p.elementsOf(o.Values...), o.Context, o.Receipt}, nil
}

// elementsOf returns the sorted elements of values that are empty, or JSON arrays of numbers with or without quotes.
func (p *pairs) elementsOf(values ...client.Value) (elements []int) {
	for _, v := range values {
		var numbers []json.Number
		if err := json.Unmarshal(v.Body, &numbers); err != nil && len(v.Body) > 0 {
			p.t.Errorf("no client has written the value %q: %v", v.Body, err)
		}
		for _, n := range numbers {
			elements = append(elements, p.parseElement(n.String()))
		}
	}
	slices.Sort(elements)
	return slices.Compact(elements)
}

func (p *pairs) parseElement(text string) int {
	e, err := strconv.Atoi(text)
	if err != nil {
		p.t.Errorf("no client has written the element %q", text)
	}
	return e
}

// declareIndex declares or drops the index of the documents.
func (p *pairs) declareIndex(declared bool) error {
	indexes := map[string]any{elementIndex: nil}
	if declared {
		indexes[elementIndex] = "/0"
	}
	return p.admin.SetProperties(p.t.Context(), documentBucket, map[string]any{"indexes": indexes})
}

// queryOrRebuild usually queries the index, and sometimes drops and declares it, so that the members build it again.
func (p *pairs) queryOrRebuild(_ context.Context, rng *rand.Rand) error {
	if time.Sleep(300 * time.Millisecond); rng.IntN(20) == 0 {
		return errors.Join(p.declareIndex(false), p.declareIndex(true))
	}
	_, err := p.query()
	return err
}

// query returns and records the sorted terms of all documents. If the index is not declared, query declares it and fails.
func (p *pairs) query() (map[string][]int, error) {
	start, terms := time.Now(), map[string][]int{}
	for hit, err := range p.admin.Query(p.t.Context(), documentBucket, client.IndexQuery{Index: elementIndex, From: "0", To: "1e9"}) {
		if errors.Is(err, client.ErrBadRequest) {
			return nil, errors.Join(err, p.declareIndex(true))
		} else if err != nil {
			return nil, err
		}
		terms[hit.Key.Key] = append(terms[hit.Key.Key], p.parseElement(hit.Term))
	}
	for _, key := range p.documentKeys() {
		o := observation{span{start, time.Now()}, "", "a query", key, terms[key.Key]}
		p.record(func() { p.history.observations = append(p.history.observations, o) })
	}
	p.countMeeting(featureIndexes, false, false)
	return terms, nil
}

package scan

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// newServerFixture returns a cluster, its first member, and a request that this member can serve.
func newServerFixture(t testing.TB) (*fakeCluster, *member, request) {
	c := newFilledCluster(t, 200)
	c.newCoordinator()
	return c, c.members[0], request{mode: keysSequential, ringVersion: 1, typ: "default", bucket: "b",
		pageBytes: maxPageBytes, partitions: []uint16{3, 5, 9}}
}

func (m *member) mustServe(t testing.TB, q request) response {
	t.Helper()
	a, err := serveRequest(m.server, q)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func serveRequest(s *Server, q request) (response, error) {
	b, err := s.Serve(context.Background(), q.encode())
	if err != nil {
		return response{}, err
	}
	return decodeResponse(b, &q)
}

func TestServerRefuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, m, q := newServerFixture(t)
		if a := m.mustServe(t, q); a.status != statusOK || a.finished != 3 || a.count == 0 {
			t.Errorf("%+v", a)
		}
		other := q
		other.ringVersion = 2
		if a := m.mustServe(t, other); a.status != statusRefused || !strings.Contains(a.reason, "version") {
			t.Errorf("another ring: %+v", a)
		}
		m.recovering[5] = true
		if a := m.mustServe(t, q); len(a.refused) != 1 || a.refused[0].index != 1 || a.count != 0 {
			t.Errorf("recovering: %+v", a)
		}
		delete(m.recovering, 5)
		foreign := q
		foreign.nVal = 1
		want := 0
		for _, p := range q.partitions {
			if !c.ring.Owns(0, p, 1) {
				want++
			}
		}
		if a := m.mustServe(t, foreign); len(a.refused) != want || want == 0 {
			t.Errorf("not an owner: %+v; want %d refused", a, want)
		}
		m.server.cfg.View = func() *cluster.View { return nil }
		if a := m.mustServe(t, q); a.status != statusRefused {
			t.Errorf("no ring: %+v", a)
		}
		for _, b := range [][]byte{nil, {formatVersion}, q.encode()[1:], append(q.encode(), 0), bytes.Repeat([]byte{0xff}, 100)} {
			if _, err := m.server.Serve(context.Background(), b); !errors.Is(err, ErrMalformed) {
				t.Errorf("%x: %v", b, err)
			}
		}
	})
}

// hookedStore calls afterWalk after each walk, for example to start a recovery as a corrupt record
// would.
type hookedStore struct {
	Store
	afterWalk func()
}

func (d hookedStore) Walk(hintsFor string, read func(Walker) error) error {
	defer d.afterWalk()
	return d.Store.Walk(hintsFor, read)
}

// A partition that starts recovering while a page is being built is refused.
func TestServerRefusesPartitionThatStartsRecovering(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range []mode{keysSequential, keysSorted, countKeys} {
			_, m, q := newServerFixture(t)
			q.mode = mode
			m.server.cfg.Store = hookedStore{memberStore{m}, func() { m.recovering[9] = true }}
			if a := m.mustServe(t, q); len(a.refused) != 1 || a.refused[0].index != 2 || a.count != 0 || a.decodedNames != "" {
				t.Errorf("mode %d: %+v", mode, a)
			}
		}
	})
}

// Without room for more slow pages, the server builds one page at a time, queues two requests, and rejects the rest as busy.
func TestServerIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, q := newServerFixture(t)
		c.server = ServerConfig{MaxConcurrent: 1, MaxWaiting: 2}
		c.newCoordinator()
		m := c.members[0]
		for range maxSlowPages {
			m.server.lists.slowSlots <- struct{}{}
		}
		m.store.blocked = make(chan struct{})
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		got := make(chan string, 5)
		for range 5 {
			go func() {
				b, err := m.server.Serve(ctx, q.encode())
				if err != nil {
					got <- err.Error()
					return
				}
				a, err := decodeResponse(b, &q)
				got <- fmt.Sprint(a.status, err)
			}()
			synctest.Wait()
		}
		count := map[string]int{}
		for range 2 {
			count[<-got]++
		}
		<-ctx.Done()
		for range 2 {
			count[<-got]++
		}
		close(m.store.blocked)
		count[<-got]++
		want := map[string]int{fmt.Sprint(statusBusy, error(nil)): 2, context.DeadlineExceeded.Error(): 2,
			fmt.Sprint(statusOK, error(nil)): 1}
		if fmt.Sprint(count) != fmt.Sprint(want) {
			t.Errorf("%v, want %v", count, want)
		}
	})
}

// A page ends when its budget is spent, even if it has found only tombstones.
func TestPagesOverTombstonesStayWithinBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 4, 1)
		for i := range 4000 {
			c.put(ring.Key{Bucket: "b", Key: fmt.Sprintf("key-%05d", i)}, 0, false)
		}
		c.put(ring.Key{Bucket: "b", Key: "last"}, 0, true)
		c.server.PageRecords = 100
		co := c.newCoordinator()
		for name, q := range queries {
			before, looked := c.requestCount(), c.members[0].store.visited
			got, err := list(co, q)
			pages, records := c.requestCount()-before, c.members[0].store.visited-looked
			if err != nil || len(got) != 1 || pages < 40 {
				t.Errorf("%s: %q, %v, %d pages", name, got, err, pages)
			}
			if records > 6000 {
				t.Errorf("%s: %d records were looked at", name, records)
			}
		}
	})
}

// A merged page stays within its budget, and does not read large records whose names it would
// discard.
func TestPagesOverLargeRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const keys = 1000
		c := newCluster(t, 1, 256, 1)
		for i := range keys {
			c.put(ring.Key{Bucket: "b", Key: fmt.Sprintf("key-%05d", i)}, 0, true)
		}
		store := c.members[0].store
		store.size = 1 << 20
		got, err := list(c.newCoordinator(), queries["sorted"])
		if err != nil || len(got) != keys {
			t.Fatalf("%d names, %v", len(got), err)
		}
		if pages := c.requestCount(); store.read != keys || pages != (keys+31)/32 {
			t.Errorf("%d records of 1 MiB were read for %d names, in %d pages of 32 MiB", store.read, keys, pages)
		}
	})
}

// The only replica builds one page at a time, and 128 clients each send three lists.
func TestBurstOfShortListsSucceeds(t *testing.T) {
	for name, test := range map[string]struct{ walk, longest time.Duration }{
		"lists are served in order": {walk: 10 * time.Millisecond, longest: 1280 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, 4, 1)
			c.put(ring.Key{Bucket: "b", Key: "k"}, 0, true)
			c.server.MaxConcurrent = 1
			c.members[0].store.walkTime = test.walk
			co := c.newCoordinator()

			var clients sync.WaitGroup
			for range 128 {
				clients.Go(func() {
					for range 3 {
						start := time.Now()
						got, err := list(co, Query{Bucket: "b", Limit: 10})
						if took := time.Since(start); err != nil || len(got) != 1 || took > test.longest {
							t.Errorf("%s: got %q after %v: %v", name, got, took, err)
						}
					}
				})
			}
			clients.Wait()
		})
	}
}

func TestSlowQueueIsReportedAsBusyBeforeThePageTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, m, q := newServerFixture(t)
		for range cap(m.server.lists.slots) {
			m.server.lists.slots <- struct{}{}
		}
		ctx, cancel := context.WithTimeout(t.Context(), Config{}.WithDefaults().PageTimeout)
		defer cancel()

		b, err := m.server.Serve(ctx, q.encode())
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := decodeResponse(b, &q); err != nil || resp.status != statusBusy {
			t.Errorf("got %+v, %v", resp, err)
		}
	})
}

func TestSmallPagesStaySmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 4, 1)
		for i := range 500 {
			c.put(ring.Key{Bucket: "b", Key: fmt.Sprintf("%-2000d", i)}, 0, true)
		}

		got, err := list(c.newCoordinator(), Query{Bucket: "b", Limit: 1000, SmallPages: true})
		if err != nil || len(got) != 500 {
			t.Fatalf("%d names, %v", len(got), err)
		}
		for _, call := range c.calls {
			if call.pageBytes > smallBufferBytes/2 {
				t.Fatalf("a page of %d bytes was requested", call.pageBytes)
			}
		}
	})
}

// The store must learn the whole prefix, or it would pass the delete markers of other keys.
func TestPageConfinesItsWalker(t *testing.T) {
	w := &fakeWalker{s: new(fakeStore)}
	req := request{mode: keysSorted, bucket: "b", prefix: "p", partitions: []uint16{0}}
	_, err := buildPage(&req, w, budget{})
	if want := (ring.Key{Bucket: "b", Key: "p"}).Name(); err != nil || w.prefix != want {
		t.Errorf("the prefix is %q, want %q: %v", w.prefix, want, err)
	}
}

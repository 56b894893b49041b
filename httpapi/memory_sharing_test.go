package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/data/index"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// blockQueue makes a request wait for 10 s at the front of the queue, although half of the budget is free.
func blockQueue(t *testing.T, b *web.Budget) {
	b.Take(smallBudget / 2)
	var waiter sync.WaitGroup
	t.Cleanup(waiter.Wait)
	waiter.Go(func() {
		defer b.Give(smallBudget / 2)
		r := b.NewReservation()
		if _, err := r.Wait(context.Background(), web.OversizedBytes, 10*time.Second); err == nil {
			t.Error("the queue was not blocked")
		}
	})
	synctest.Wait()
}

// forgetfulCoordinator has lost the writes that any session has seen.
type forgetfulCoordinator struct{ *Cluster }

func (c forgetfulCoordinator) Get(ctx context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	got, err := c.Cluster.Get(ctx, r)
	if len(r.Session) > 0 {
		got.Session = quorum.SessionLapsed
	}
	return got, err
}

func TestReadThatRunsAgainReportsItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Coordinator = forgetfulCoordinator{cl} })
		token := Do(a, "PUT", v1Key, valueNeedingMemory, web.SessionHeader, "new").Header.Get(web.SessionHeader)
		blockQueue(t, &a.Router.ResponseBudget)

		r := Do(a, "GET", v1Key, "", web.SessionHeader, token)
		if receipt := r.Header.Get("X-Cartwheel-Receipt"); !strings.Contains(receipt, "session=lapsed") {
			t.Errorf("got %d with the receipt %q", r.StatusCode, receipt)
		}
	})
}

type emptyBackups struct{ httpapi.Backups }

func (emptyBackups) UnreadableZones(string) []string { return nil }
func (emptyBackups) Begin(string) ([]byte, error)    { return []byte("header"), nil }

func TestSmallBackupPageDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Backups = emptyBackups{} })
		blockQueue(t, &a.Router.ResponseBudget)

		start := time.Now()
		WantResponse(t, Do(a, "GET", "/backup", ""), 200, "header")
		if took := time.Since(start); took > 0 {
			t.Errorf("the page took %v", took)
		}
	})
}

// largeHitIndex asks for large pages, and then finds one large value.
type largeHitIndex struct{ httpapi.Indexes }

func (largeHitIndex) Query(_ context.Context, q index.Query, visit func([]index.Hit) error) error {
	q.Reserve(1 << 20)
	object := vclock.Object{Siblings: []vclock.Sibling{{Value: []byte(valueNeedingMemory)}}}
	return visit([]index.Hit{{Term: "t", Key: "k", Position: "k", Object: object}})
}

func TestIndexQueryWaitsForMemory(t *testing.T) {
	const path = "/v1/buckets/b/index/f_bin/t?values=true"
	synctest.Test(t, func(t *testing.T) {
		_, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Indexes = largeHitIndex{} })
		exhaust(&a.Router.ResponseBudget, time.Second)
		if body := ReadText(t, Do(a, "GET", path, "")); !strings.Contains(body, valueNeedingMemory) {
			t.Errorf("got %.200s", body)
		}
	})
}

// The pages of a waiting query must not take the memory for which the front of the queue waits.
func TestIndexPagesDoNotBlockTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Indexes = largeHitIndex{} })
		budget := &a.Router.ResponseBudget
		readAhead := budget.NewReservation()
		defer readAhead.Release()
		readAhead.ResizeAhead(smallBudget / 3)
		budget.Take(1)
		time.AfterFunc(time.Second, func() { budget.Give(1) })

		var waiter sync.WaitGroup
		defer waiter.Wait()
		waiter.Go(func() {
			r := budget.NewReservation()
			defer r.Release()
			if _, err := r.Wait(t.Context(), web.OversizedBytes, 2*time.Second); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		WantResponse(t, Do(a, "GET", "/v1/buckets/b/index/f_bin/t?values=true", ""), 200, "-")
	})
}

// The client of the large batch reads one value in 3 s.
func TestSmallBatchOvertakesBatchOfLargeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 3
		_, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxBatches = 1 })
		allowLargestValues(t, a)
		value := strings.Repeat("v", 1<<20+1)
		for i := range keys {
			Put(t, a, fmt.Sprint(KeyPath, i), value)
		}

		c := serve(t, a).Dial()
		defer c.Close()
		lines := getLines("k", keys)
		if _, err := io.WriteString(c, batchRequest("", len(lines))+lines); err != nil {
			t.Fatal(err)
		}
		large, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}

		small := make(chan int, 1)
		go func() { small <- Do(a, "POST", "/v1"+BatchPath, getLines("x", 1)).StatusCode }()
		results := bufio.NewReader(large.Body)
		for range keys {
			time.Sleep(3 * time.Second)
			if n := a.BatchesInFlight(); n != 1 {
				t.Errorf("%d batches have a slot", n)
			}
			if line, err := results.ReadString('\n'); err != nil || !strings.Contains(line, value) {
				t.Errorf("got %.200s, %v", line, err)
			}
		}
		if status := <-small; status != 200 {
			t.Errorf("the small batch got %d", status)
		}
	})
}

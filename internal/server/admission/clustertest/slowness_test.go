package clustertest

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/server/admission"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// Work takes no simulated time, so these clusters are slow, but far below their capacity. They must
// serve what they would serve without the admission control. CARTWHEEL_TEST_CASES sets the number
// of cases. The scheduler is random, so a trial can rarely lose requests even with a fixed seed.
func TestSlownessIsNoOverload(t *testing.T) {
	longtest.SkipUnlessEnabled(t, "slowness_test.go in package admission")
	cases := 20
	if text := os.Getenv("CARTWHEEL_TEST_CASES"); text != "" {
		var err error
		cases, err = strconv.Atoi(text)
		nodetest.Must(t, err)
	}

	seed := longtest.Seed(t)
	for i := range uint64(cases) {
		t.Run(fmt.Sprint("case=", i), func(t *testing.T) {
			wantNoHarm(t, drawLightLoad(rand.New(rand.NewPCG(seed, i))))
		})
	}
}

// The queries time out while a peer is paused, and then avoid that peer.
func TestPausedPeerStartsNoTrial(t *testing.T) {
	longtest.SkipUnlessEnabled(t, "TestTrialNeedsManyRequestsOrLastingTimeouts")
	for _, number := range []uint64{94, 241} {
		wantNoHarm(t, drawLightLoad(rand.New(rand.NewPCG(6670671830202632353, number))))
	}
}

func wantNoHarm(t *testing.T, load lightLoad) {
	with := runLightLoad(t, load, true)
	if !slices.ContainsFunc(slices.Concat(with...), result.mayBeLostToControl) {
		return
	}
	without := runLightLoad(t, load, false)

	for i, p := range load.programs {
		var lost []string
		for n, free := range without[i] {
			// The two runs differ a little, so a request that was nearly too late proves nothing.
			wasInGoodTime := free.isServed && free.took <= p.timeout/2
			if wasInGoodTime && with[i][n].mayBeLostToControl() {
				lost = append(lost, fmt.Sprintf("at %v: %v instead of %v", p.arrivals[n].Round(ms), with[i][n], free))
			}
		}
		if len(lost) > 0 {
			t.Errorf("%v has lost %d requests; the first %s; the last %s", p.call, len(lost), lost[0], lost[len(lost)-1])
		}
	}
	if t.Failed() {
		t.Log(load)
	}
}

// result is what has happened to one request.
type result struct {
	status      int // 0 after a timeout
	isServed    bool
	isRefused   bool
	hasMetQueue bool // some request of its lane has waited for its turn meanwhile
	took        time.Duration
}

func (r result) mayBeLostToControl() bool { return r.isRefused || r.hasMetQueue && !r.isServed }

func (r result) String() string {
	return fmt.Sprintf("status %d (refused: %t) after %v", r.status, r.isRefused, r.took.Round(ms))
}

// runLightLoad returns the results of each program.
func runLightLoad(t *testing.T, load lightLoad, hasControl bool) (results [][]result) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startSlowCluster(env, hasControl)
		defer c.transport.CloseIdleConnections()
		defer c.apply(conditions{})
		c.apply(load.timeline[0])
		time.Sleep(2 * time.Second) // The nodes learn their distances.

		var clients sync.WaitGroup
		for i, p := range load.programs {
			ofProgram := make([]result, len(p.arrivals))
			results = append(results, ofProgram)
			for n, at := range p.arrivals {
				clients.Go(func() {
					time.Sleep(at)
					endedBefore, _ := c.countWaits(p.lane())
					ofProgram[n] = c.send(p, fmt.Sprint(i, "-", n))
					ended, current := c.countWaits(p.lane())
					ofProgram[n].hasMetQueue = ended+current > endedBefore
				})
			}
		}
		c.follow(load.timeline)
		clients.Wait()
	})
	return results
}

// slowCluster is a cluster whose links and disks can change.
type slowCluster struct {
	env       *nodetest.Env
	nodes     []*nodetest.Node
	disks     [caseNodes]slowDisk
	transport *http.Transport
}

func startSlowCluster(env *nodetest.Env, hasControl bool) *slowCluster {
	c := &slowCluster{env: env}
	options := []func(*node.Config){smallStore, func(cfg *node.Config) { cfg.NoAdmissionControl = !hasControl }}
	for i := range c.disks {
		options = append(options, c.disks[i].attachTo(fmt.Sprint("n", i+1)))
	}
	c.nodes = env.StartCluster(caseNodes, options...)
	env.AwaitSettled(c.nodes...)

	put("/buckets/q/keys/k?w=all", "1").with("X-Riak-Index-F_bin: t\r\n").wantSuccess(c.nodes[0])
	put("/v1/types/consistent/buckets/c/keys/k", "1").wantSuccess(c.nodes[0])
	post("/v1/types/counters/buckets/c/datatypes/k", "1").wantSuccess(c.nodes[0])

	c.transport = &http.Transport{MaxIdleConnsPerHost: 2000}
	c.transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return env.Net.Host("client").Dial(ctx, address)
	}
	return c
}

// follow applies each of the conditions at its time. A pause ends with the case at the latest.
func (c *slowCluster) follow(timeline []conditions) {
	last := timeline[len(timeline)-1]
	last.from = caseLength
	last.isPaused = [caseNodes]bool{}

	start := time.Now()
	for _, next := range append(timeline, last) {
		time.Sleep(next.from - time.Since(start))
		c.apply(next)
	}
}

func (c *slowCluster) apply(next conditions) {
	for i, m := range c.nodes {
		peer := c.nodes[(i+1)%caseNodes]
		link := memnet.Link{Delay: next.roundTrips[i] / 2}
		c.env.Net.SetLink(m.Host(), peer.Host(), link)
		c.env.Net.SetLink(peer.Host(), m.Host(), link)
		c.disks[i].setDelay(next.syncs[i])

		if next.isPaused[i] {
			c.env.Net.Pause(m.Host())
		} else {
			c.env.Net.Resume(m.Host())
		}
	}
}

func (c *slowCluster) countWaits(lane admission.Kind) (ended, current int) {
	control := c.nodes[0].Admission
	if control == nil {
		return 0, 0
	}
	stats := control.Stats()[lane]
	return int(stats.Waits), stats.Waiting
}

func (c *slowCluster) send(p program, number string) result {
	url := "http://" + c.nodes[0].Self().HTTP + strings.ReplaceAll(p.path, eachRequest, number)
	request, err := http.NewRequest(p.method, url, strings.NewReader(p.body))
	nodetest.Must(c.env.T, err)
	request.Header.Set("Content-Type", "application/json")
	if name, value, hasHeader := strings.Cut(strings.TrimSpace(p.header), ": "); hasHeader {
		request.Header.Set(name, value)
	}

	start := time.Now()
	response, err := (&http.Client{Transport: c.transport, Timeout: p.timeout}).Do(request)
	if err != nil {
		return result{took: time.Since(start)}
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	status := response.StatusCode
	if status == http.StatusBadRequest || status == http.StatusUnsupportedMediaType {
		c.env.T.Errorf("%v is invalid: %s", p.call, body)
	}
	hasFailedLine := strings.Contains(string(body), `"status":503`)
	return result{
		status:    status,
		isServed:  err == nil && !hasFailedLine && (status < 300 || status == http.StatusNotFound),
		isRefused: response.Header.Get("X-Cartwheel-Refused") != "",
		took:      time.Since(start),
	}
}

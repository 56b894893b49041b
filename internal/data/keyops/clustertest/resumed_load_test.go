package clustertest

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/job"
	"cartwheel/internal/tools/recordfile"
)

// A loadTrial is one load that is interrupted and resumed, in a bucket of its own.
type loadTrial struct {
	t      *testing.T
	env    *nodetest.Env
	nodes  []*nodetest.Node
	random *rand.Rand

	bucket  client.Bucket
	replace bool
	isFile  bool // the input has a checksum, which a stream lacks
	lines   []string
	want    map[string]string // the values after one whole run and the later changes of clients
	kept    map[string]string // the changes of clients that the resumed load must not undo; "" for a delete
	target  *nodetest.Node    // the node that the resumed load connects to

	rewrites int // how often a client writes a key before it changes the key
}

const trialRecords = 24

// These changes happen between the interruption and the resumed load.
var loadTrialChanges = []struct {
	name        string
	mustSucceed bool
	apply       func(tr *loadTrial, otherCluster *nodetest.Node)
}{
	{"nothing", true, func(*loadTrial, *nodetest.Node) {}},
	{"reaping in another bucket", true, func(tr *loadTrial, _ *nodetest.Node) {
		keys := nodetest.NumberedKeys(tr.bucket.Name, 8)
		for _, key := range keys {
			tr.nodes[0].Put(key, "v")
		}
		tr.nodes[0].Delete(keys...)
		tr.env.AwaitReaped(tr.nodes, keys...)
	}},
	{"deletes", false, func(tr *loadTrial, _ *nodetest.Node) { tr.changeLoadedKeys("") }},
	{"reaped deletes", false, func(tr *loadTrial, _ *nodetest.Node) {
		tr.changeLoadedKeys("")
		time.Sleep(nodetest.ReapWait)
	}},
	{"deletes of busy keys", false, func(tr *loadTrial, _ *nodetest.Node) {
		if tr.bucket.Type == "" {
			tr.rewrites = 70 // After a restart, the owners of such a key have forgotten the load's request id.
		}
		tr.changeLoadedKeys("")
		tr.restartNodes()
	}},
	{"a cut-off rack", true, func(tr *loadTrial, _ *nodetest.Node) { tr.env.CutApart(tr.nodes[:2], tr.nodes[2:]) }},
	{"deletes, and a load in a cut-off rack", false, func(tr *loadTrial, _ *nodetest.Node) {
		tr.env.CutApart(tr.nodes[1:2], []*nodetest.Node{tr.nodes[0], tr.nodes[2]})
		tr.changeLoadedKeys("")
	}},
	{"overwrites", false, func(tr *loadTrial, _ *nodetest.Node) { tr.changeLoadedKeys("newer") }},
	{"an edited input", false, func(tr *loadTrial, _ *nodetest.Node) {
		n := tr.random.IntN(len(tr.lines))
		tr.lines[n] = fmt.Sprintf(`{"key":"k%d","value":"edited"}`, n)
		tr.want = tr.resultOfOneRun()
	}},
	{"another cluster", false, func(tr *loadTrial, other *nodetest.Node) { tr.target = other }},
}

func TestResumedLoadGivesTheResultOfOneRunOrFails(t *testing.T) {
	for _, typ := range []string{"", "consistent"} {
		for _, replace := range []bool{false, true} {
			for first, change := range loadTrialChanges {
				t.Run(fmt.Sprintf("type=%s,replace=%t,%s", typ, replace, change.name), func(t *testing.T) {
					nodetest.Run(t, func(t *testing.T, env *nodetest.Env) { runLoadTrials(t, env, typ, replace, first) })
				})
			}
		}
	}
}

// runLoadTrials runs the trials of one change in a new cluster.
func runLoadTrials(t *testing.T, env *nodetest.Env, typ string, replace bool, firstSeed int) {
	nodes, other := env.StartCluster(3, nodetest.TwoPartitions, nodetest.FastReaping), env.Start(env.Config("other", 9, 1))
	env.AwaitSettled(other)

	for seed := firstSeed; seed < 4*len(loadTrialChanges); seed += len(loadTrialChanges) {
		tr := &loadTrial{
			t: t, env: env, nodes: nodes, target: nodes[1], random: rand.New(rand.NewPCG(uint64(seed), 0)),
			bucket: client.Bucket{Type: typ, Name: fmt.Sprint("seed", seed)}, replace: replace, kept: map[string]string{},
		}
		tr.run(seed, other)
	}
}

func (tr *loadTrial) run(seed int, otherCluster *nodetest.Node) {
	for n := range trialRecords {
		if tr.replace && n%4 == 3 {
			tr.lines = append(tr.lines, fmt.Sprintf(`{"key":"k%d","value":"v%d"}`, tr.random.IntN(n), n))
		} else {
			tr.lines = append(tr.lines, fmt.Sprintf(`{"key":"k%d","value":"v%d"}`, n, n))
		}
	}
	tr.want = tr.resultOfOneRun()

	change := loadTrialChanges[seed%len(loadTrialChanges)]
	isKilled := seed/len(loadTrialChanges)%2 == 0
	tr.isFile = isKilled // Nothing records what a killed load of a stream has read after it printed its position.
	from := tr.interrupt(isKilled)
	change.apply(tr, otherCluster)

	l := tr.newLoader(newClient(tr.target, nil))
	l.Resume = &from
	err := l.Run(tr.t.Context(), tr.input())
	failures, _ := l.Failures()
	hasSucceeded := err == nil && len(failures) == 0

	tr.env.Net.HealAll()
	tr.env.AwaitSettled(tr.nodes...)

	got := tr.values(tr.nodes[0])
	describe := fmt.Sprintf("seed %d, after %s: the load has ended with %v and %q", seed, change.name, err, failures)
	if change.mustSucceed && !hasSucceeded {
		tr.t.Error(describe)
	}
	if hasSucceeded && !maps.Equal(got, tr.want) {
		tr.t.Errorf("%s, and the bucket has %v, want %v", describe, got, tr.want)
	}
	for key, value := range tr.kept {
		if got[key] != value {
			tr.t.Errorf("%s, and %s has the value %q, want %q", describe, key, got[key], value)
		}
	}
	if tr.target == otherCluster && (!errors.Is(err, job.ErrOtherCluster) || len(tr.values(otherCluster)) > 0) {
		tr.t.Errorf("%s in the other cluster", describe)
	}
}

func (tr *loadTrial) newLoader(c *client.Client) *bulk.Loader {
	l := &bulk.Loader{Client: c, Bucket: tr.bucket, Replace: tr.replace, Clients: 3, Batch: 2, FromFile: true, Explain: error.Error}
	if tr.isFile {
		l.FileSum = crc32.ChecksumIEEE([]byte(strings.Join(tr.lines, "\n")))
	}
	return l
}

func (tr *loadTrial) input() *recordfile.Reader {
	in, err := recordfile.NewReader(strings.NewReader(strings.Join(tr.lines, "\n")), recordfile.Options{})
	nodetest.Must(tr.t, err)
	return in
}

func (tr *loadTrial) resultOfOneRun() map[string]string {
	values := map[string]string{}
	in := tr.input()
	for range tr.lines {
		r, err := in.Next()
		nodetest.Must(tr.t, err)
		values[r.Key] = string(r.Values[0].Body)
	}
	return values
}

// interrupt cancels a load at a drawn request. A killed load leaves only the position that it has printed at its start.
func (tr *loadTrial) interrupt(isKilled bool) (from job.Position) {
	ctx, cancel := context.WithCancel(tr.t.Context())
	defer cancel()

	var left atomic.Int64
	left.Store(int64(4 + tr.random.IntN(trialRecords/2-4)))
	l := tr.newLoader(newClient(tr.nodes[0], func() error {
		if left.Add(-1) == 0 {
			cancel()
		}
		return nil
	}))
	l.OnChunk = func() {
		from, _, _ = l.Position()
		l.OnChunk = nil
	}

	if err := l.Run(ctx, tr.input()); !errors.Is(err, context.Canceled) {
		tr.t.Fatalf("the load has ended with %v", err)
	}
	if !isKilled {
		from, _, _ = l.Position()
	}
	time.Sleep(time.Second) // The cluster finishes the requests in flight.
	return from
}

// changeLoadedKeys overwrites some of the keys whose last record is stored, or deletes them if value is empty.
func (tr *loadTrial) changeLoadedKeys(value string) {
	loaded := tr.values(tr.nodes[0])
	for _, key := range slices.Sorted(maps.Keys(loaded)) {
		if loaded[key] != tr.want[key] || tr.random.IntN(2) == 0 {
			continue
		}

		// Without a request id, the tombstone can be reaped at once.
		path := "/v1/types/" + tr.typeName() + "/buckets/" + tr.bucket.Name + "/keys/" + key
		var headers []string
		for n := range tr.rewrites {
			tr.nodes[2].Want(http.StatusNoContent, "PUT", path, "busy", "Idempotency-Key", fmt.Sprint(key, "-", n))
			headers = []string{"Idempotency-Key", key}
		}
		if tr.kept[key] = value; value == "" {
			tr.nodes[2].Want(http.StatusNoContent, "DELETE", path, "", headers...)
			delete(tr.want, key)
		} else {
			tr.nodes[2].Want(http.StatusNoContent, "PUT", path, value)
			tr.want[key] = value
		}
	}
}

func (tr *loadTrial) restartNodes() {
	for i, m := range tr.nodes {
		m.Stop()
		tr.env.Restart(tr.nodes, i)
		tr.env.AwaitSettled(tr.nodes...)
	}
	tr.target = tr.nodes[1]
}

func (tr *loadTrial) typeName() string {
	if tr.bucket.Type == "" {
		return "default"
	}
	return tr.bucket.Type
}

// values returns the values of the trial's keys. Siblings are joined.
func (tr *loadTrial) values(m *nodetest.Node) map[string]string {
	c := newClient(m, nil).RiakAPI()
	values := map[string]string{}
	for _, key := range nodetest.NumberedKeys("k", trialRecords) {
		o, err := c.Get(tr.t.Context(), tr.bucket.Key(key), client.GetOptions{})
		if s, ok := errors.AsType[*client.StatusError](err); errors.Is(err, client.ErrNotFound) || ok && s.Status == http.StatusNotFound {
			continue
		}

		nodetest.Must(tr.t, err)
		for _, v := range o.Values {
			values[key] += string(v.Body)
		}
	}
	return values
}

func TestResumedLoadBringsBackNoDeletedCounter(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions, nodetest.FastReaping)[0]
		tr := &loadTrial{t: t, bucket: bucketB("counters"), lines: []string{`{"key":"k","datatype":"counter","value":5}`}}

		var start job.Position
		first := tr.newLoader(newClient(m, nil))
		first.OnChunk = func() {
			start, _, _ = first.Position()
			first.OnChunk = nil
		}
		nodetest.Must(t, first.Run(t.Context(), tr.input()))

		resume := func() (job.Progress, error) {
			l := tr.newLoader(first.Client)
			l.Resume = &start
			err := l.Run(t.Context(), tr.input())
			return l.Progress(), err
		}
		if p, err := resume(); err != nil || p.Counts[bulk.RecordsUnchanged] != 1 {
			t.Errorf("before the delete: %v, %v", p.Counts, err)
		}

		m.Want(http.StatusNoContent, "DELETE", "/types/counters/buckets/b/keys/k", "")
		for _, pause := range []time.Duration{0, nodetest.ReapWait} {
			time.Sleep(pause)
			if p, err := resume(); p.Counts[bulk.RecordsFailed] != 1 || err == nil {
				t.Errorf("%v after the delete: %v, %v", pause, p.Counts, err)
			}
			m.Want(http.StatusNotFound, "GET", "/types/counters/buckets/b/datatypes/k", "")
		}
	})
}

func TestLateResumeStoresNoMissingKeyInABucketWithATTL(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.Want(http.StatusNoContent, "PUT", "/v1/buckets/expiring/props", `{"props":{"ttl":"1m"}}`, "Content-Type", "application/json")

		for bucket, wantStored := range map[string]bool{"expiring": false, "permanent": true} {
			tr := &loadTrial{t: t, bucket: client.Bucket{Name: bucket}}
			first := tr.newLoader(newClient(m, nil))
			nodetest.Must(t, first.Run(t.Context(), numberedRecords(t, 0)))

			start, _, _ := first.Position()
			start.State[5] -= uint64((24 * time.Hour).Seconds())
			l := tr.newLoader(first.Client)
			l.Resume = &start

			err := l.Run(t.Context(), numberedRecords(t, 1))
			if isStored := l.Progress().Counts[bulk.RecordsStored] == 1; isStored != wantStored || (err == nil) != wantStored {
				t.Errorf("%s: the counts are %v, and the error is %v", bucket, l.Progress().Counts, err)
			}
		}
	})
}

// firstAttempts counts the requests that have the attempt number 1.
type firstAttempts struct {
	http.RoundTripper
	count atomic.Int64
}

func (f *firstAttempts) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("X-Cartwheel-Attempt") == "1" && r.Header.Get("X-Cartwheel-Scan") == "" {
		f.count.Add(1)
	}
	return f.RoundTripper.RoundTrip(r)
}

func TestResumedLoadSendsRetriesAndStoresNoIDs(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		sent := &firstAttempts{RoundTripper: env.HTTP.Transport}
		c, err := client.New(client.Config{Endpoints: []string{m.Self().HTTP}, HTTPClient: &http.Client{Transport: sent}})
		nodetest.Must(t, err)
		defer c.Close()

		tr := &loadTrial{t: t, bucket: bucketB("")}
		first := tr.newLoader(c)
		nodetest.Must(t, first.Run(t.Context(), numberedRecords(t, 2)))
		if sent.count.Swap(0) == 0 {
			t.Error("the first load has sent no first attempt")
		}

		position, _, _ := first.Position()
		resumed := tr.newLoader(c)
		resumed.Resume = &position
		nodetest.Must(t, resumed.Run(t.Context(), numberedRecords(t, 6)))

		if count := sent.count.Load(); count > 0 {
			t.Errorf("the resumed load has sent %d first attempts", count)
		}
		if records := len(nodetest.MergedObjects(m)); records != 6 {
			t.Errorf("the node has %d records for 6 keys", records)
		}
	})
}

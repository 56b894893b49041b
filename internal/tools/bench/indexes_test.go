package bench

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/load"
)

// indexCosts gives each request of a run with indexes a known latency, CPU time and use of memory.
// All nodes report the same usage.
type indexCosts struct {
	cpuMicros, addedMiB atomic.Int64
	buildEnd            atomic.Pointer[time.Time] // nil until the large bucket has an index
	largeChanges        atomic.Int64              // the changes of that bucket's properties
}

func (x *indexCosts) isBuilding() bool {
	end := x.buildEnd.Load()
	return end != nil && time.Now().Before(*end)
}

func (x *indexCosts) intercept(w http.ResponseWriter, r *http.Request) bool {
	switch path := r.URL.Path; {
	case path == "/metrics":
		fmt.Fprintln(w, metricCPU, float64(x.cpuMicros.Load())/1e6)
		fmt.Fprintln(w, metricRSS, (100+x.addedMiB.Load())<<20)
	case strings.HasSuffix(path, "/batch"):
		var line struct{ Key string }
		for lines := json.NewDecoder(r.Body); lines.Decode(&line) == nil; {
			fmt.Fprintf(w, `{"key":%q,"status":204}`+"\n", line.Key)
		}
	case strings.HasSuffix(path, "/index"):
		x.serveStates(w)
	case strings.Contains(path, "/index/"):
		x.serveQuery(w, r)
	case strings.Contains(path, "/keys/"):
		x.serveKey(w, r)
	default:
		changesLarge := r.Method == http.MethodPut && strings.HasSuffix(path, "-large/props")
		if changesLarge && x.largeChanges.Add(1) == 2 {
			x.buildEnd.Store(new(time.Now().Add(time.Minute)))
		}
		return false
	}
	return true
}

func (x *indexCosts) serveStates(w http.ResponseWriter) {
	state := "ready"
	if x.isBuilding() {
		state = "building"
	}

	var indexes []string
	for _, field := range strings.Fields("id a b c d e") {
		indexes = append(indexes, fmt.Sprintf(`"%s_int":{"from":"/%[1]s","state":%q}`, field, state))
	}
	fmt.Fprintf(w, `{"indexes":{%s}}`, strings.Join(indexes, ","))
}

func (x *indexCosts) serveKey(w http.ResponseWriter, r *http.Request) {
	latency := 200 * ms
	switch {
	case strings.Contains(r.URL.Path, "-one-term/"):
		latency = 250 * ms
	case strings.Contains(r.URL.Path, "-five-terms/"):
		latency = 500 * ms
	case x.isBuilding():
		latency = time.Second
	case x.buildEnd.Load() != nil:
		latency = 400 * ms
	}
	time.Sleep(latency - 2*ms) // The network adds the rest.

	x.cpuMicros.Add(10)
	w.Header().Set("X-Cartwheel-Receipt", "n=3")
	w.Header().Set("X-Riak-Vclock", "AA")
	if r.Method == http.MethodPut {
		w.WriteHeader(http.StatusNoContent)
	}
}

func (x *indexCosts) serveQuery(w http.ResponseWriter, r *http.Request) {
	var first, last int64
	_, terms, _ := strings.Cut(r.URL.Path, "/id_int/")
	if _, err := fmt.Sscanf(terms, "%d/%d", &first, &last); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	hits := last - first + 1
	x.cpuMicros.Add(30 + hits)
	x.addedMiB.Add(hits / 250)
	time.Sleep(time.Second)
	x.addedMiB.Add(-hits / 250)

	if r.URL.Query().Has("stream") {
		w.Header().Set("Content-Type", "multipart/mixed; boundary=b")
		fmt.Fprintf(w, "--b\r\n\r\n"+`{"keys":[%s"k"]}`+"\r\n--b--\r\n", strings.Repeat(`"k",`, int(hits-1)))
		return
	}

	object := fmt.Sprintf(`{"key":%q,"status":200,"value":""}`, load.KeyName(first))
	fmt.Fprintf(w, `{"objects":[%s]}`, object+strings.Repeat(","+object, int(hits-1)))
}

func TestTrueCostsOfIndexes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		var costs indexCosts
		for _, n := range c.nodes {
			n.intercept = costs.intercept
		}

		cfg := shortConfig(c)
		cfg.Workload = CompareIndexes
		cfg.Clients = 2
		cfg.For = 3 * time.Second
		got, err := newRun(t, cfg).MeasureIndexes(t.Context(), 1500)

		truths := []IndexRatio{
			{Name: "PUT that changes one term", Value: 8, Baseline: 10},
			{Name: "PUT that changes five terms", Value: 4, Baseline: 10},
			{Name: "Query with one hit in 1000 keys", Value: 3 * 31, Baseline: 3 * 10},
			{Name: "Query with 1000 hits", Value: 3 * 1030, Baseline: 3 * 10},
			{Name: "Clients during a build of 1m0", Value: 2, Baseline: (10 + 5) / 2.0},
			{Name: "Memory growth for a stream of 1500 hits", Value: 6, Baseline: 4},
			{Name: "Query with one hit in 1500 keys", Value: 3 * 31, Baseline: 3 * 10},
		}
		if err != nil || len(got) != len(truths) {
			t.Fatalf("got %+v and the error %v", got, err)
		}
		for i, truth := range truths {
			if !strings.HasPrefix(got[i].Name, truth.Name) {
				t.Errorf("got the name %q, want %q", got[i].Name, truth.Name)
			}
			checkTruth(t, truth.Name, got[i].Value, truth.Value)
			checkTruth(t, truth.Name+", baseline", got[i].Baseline, truth.Baseline)
			checkTruth(t, truth.Name+", ratio", got[i].Ratio, truth.Value/truth.Baseline)
		}
	})
}

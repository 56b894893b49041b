package clustertest

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
	"cartwheel/vclock"
)

const (
	plainKey        = "/buckets/b/keys/k"
	setKey          = "/types/sets/buckets/b/datatypes/k"
	linearizableKey = "/types/consistent/buckets/b/keys/k"
	queryPath       = "/buckets/b/index/f_bin/t"
)

func createKeys(m *nodetest.Node) {
	put(plainKey, "1").with("X-Riak-Index-F_bin: t\r\n").wantSuccess(m)
	post("/v1"+setKey, `{"add":"tea"}`).wantSuccess(m)
	put("/v1"+linearizableKey, "1").wantSuccess(m)
}

// controlledCalls returns every kind of request that waits for its turn, in both APIs.
func controlledCalls() []call {
	calls := []call{get("/riak/b/k"), put("/riak/b/k", "2"), get("/riak/b?keys=true"), get("/riak?buckets=true")}
	for _, api := range []string{"", "/v1"} {
		calls = append(calls,
			get(api+plainKey), put(api+plainKey, "2"), remove(api+plainKey), post(api+"/buckets/b/keys", "2"),
			put(api+plainKey, largeValue), put(api+plainKey, "2").with(chunked), put(api+plainKey, largeValue).with(chunked),
			get(api+setKey), post(api+setKey, `{"add":"milk"}`),
			get(api+"/buckets/b/counters/c"), post(api+"/buckets/b/counters/c", "1"),
			get(api+linearizableKey), put(api+linearizableKey, "2"), remove(api+linearizableKey),
			post(api+"/buckets/b/batch", `{"op":"put","key":"k","value":"2"}`),
			get(api+"/buckets/b/keys?keys=true"), get(api+"/buckets/b/keys?keys=stream"), get(api+"/buckets?buckets=true"),
			get(api+queryPath), get(api+queryPath+"/z"))
	}
	return calls
}

func TestRefusalHasNoEffectAndKeepsTheConnection(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		var commits atomic.Int64
		m := startInOrder(env, 1, oneSlot, shortQueue, httpPath, func(cfg *node.Config) {
			cfg.Storage.Observers = []storage.Observer{{Committed: func(storage.Change, vclock.Object, vclock.Object) { commits.Add(1) }}}
		})[0]
		createKeys(m)
		if commits.Swap(0) == 0 {
			t.Fatal("the test sees no commits")
		}

		// The first requests are refused after a wait, and their retries on arrival at a full queue.
		release := takeSlots(t, m.Admission)
		conns := sendAll(m, controlledCalls()...)
		for _, conn := range conns {
			conn.wantRefusal()
		}
		addWaiters(t, m.Admission, 64)
		for _, conn := range conns {
			start := time.Now()
			conn.send(conn.latest).wantRefusal()
			if took := time.Since(start); took > 50*time.Millisecond {
				t.Errorf("%v was refused only after %v", conn.latest, took)
			}
		}

		release()
		time.Sleep(time.Second) // Nothing may be stored.
		if n := commits.Load(); n > 0 {
			t.Errorf("the refused requests have changed %d records", n)
		}
		for _, conn := range conns {
			conn.send(get(plainKey)).wantSuccess()
		}
		wantIdle(t, m.Admission)
	})
}

func TestOperatorsAreServedDuringAnOverload(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startInOrder(env, 1, oneSlot, shortQueue)[0]
		defer overload(m)()

		for _, path := range []string{"/ping", "/livez", "/readyz", "/stats", "/cluster", "/v1/cluster", "/buckets/b/props", "/riak/b"} {
			get(path).wantSuccess(m)
		}
		nodetest.WantContains(t, get("/metrics").wantSuccess(m), `cartwheel_admission_refused_total{kind="write"} 1`)
		connect(m).send(get(plainKey)).wantRefusal()
	})
}

func TestRepairIsSlowDuringAnOverloadAndThenFinishes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 2, oneSlot, shortQueue, func(cfg *node.Config) { cfg.AntiEntropy.Interval = 2 * time.Second })
		m := nodes[0]
		minRate := m.Config.Pace.WithDefaults().Floor
		isFast := func() bool { return m.Throttle.Rate() > minRate }
		env.Await("a high rate of repair", isFast)

		end := overload(m)
		m.MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		for range 3 {
			addWaiters(t, m.Admission, 1)
			time.Sleep(time.Second) // The throttle's window ends.
			if rate := m.Throttle.Rate(); rate != minRate {
				t.Errorf("repair has the rate %v, want %v", rate, minRate)
			}
		}

		end()
		env.Await("a high rate of repair", isFast)
		env.AwaitReplicasEqual(nodes, []string{"k"})
	})
}

func TestSettingTurnsAdmissionControlOff(t *testing.T) {
	for _, isOff := range []bool{false, true} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			var disk slowDisk
			m := startInOrder(env, 1, oneSlot, shortQueue, disk.attachTo("n1"), func(cfg *node.Config) { cfg.NoAdmissionControl = isOff })[0]

			disk.setDelay(2 * time.Second)
			conns := sendAll(m, put(plainKey+"1", "1"), put(plainKey+"2", "1"))
			conns[0].wantSuccess()
			if isOff {
				conns[1].wantSuccess()
			} else {
				conns[1].wantRefusal()
			}

			disk.setDelay(0)
			get("/riak/b?keys=true").wantSuccess(m)
			if hasMetrics := strings.Contains(get("/metrics").wantSuccess(m).Body, "admission_limit"); hasMetrics == isOff {
				t.Errorf("turned off: %v, but has metrics: %v", isOff, hasMetrics)
			}
		})
	}
}

package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestWaitCountsAgainstTheTimeout(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 2, oneSlot)
		m := nodes[0]
		createKeys(m)
		m.AwaitPage(queryPath)

		const timeout, query = 200 * time.Millisecond, "?timeout=200"
		wantTimeout := func(c call, start time.Time) {
			t.Helper()
			if took := time.Since(start); took.Round(10*time.Millisecond) != timeout {
				t.Errorf("%v took %v, want %v", c, took, timeout)
			}
		}

		for _, c := range []call{
			get(plainKey + query), put(plainKey+query, "2"), remove("/v1" + plainKey + query),
			post(setKey+query, `{"add":"milk"}`), get(linearizableKey + query), put(linearizableKey+query, "2"),
			post("/buckets/b/batch"+query, `{"op":"put","key":"k","value":"2"}`),
			get("/buckets/b/keys" + query + "&keys=true"), get(queryPath + query),
		} {
			// The time runs out in the queue.
			release := takeSlots(t, m.Admission)
			start := time.Now()
			connect(m).send(c).wantRefusal()
			wantTimeout(c, start)

			// The rest of the time runs out at a paused peer.
			env.Net.Pause(nodes[1].Host())
			time.AfterFunc(timeout*3/4, release)
			start = time.Now()
			connect(m).send(c).receive()
			wantTimeout(c, start)

			env.Net.Resume(nodes[1].Host())
			time.Sleep(timeout) // The peer catches up.
		}
	})
}

// For a query, a timeout of 0 means that there is none.
func TestQueryWithoutATimeoutWaits(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startInOrder(env, 1, oneSlot)[0]
		time.AfterFunc(time.Second, takeSlots(t, m.Admission))
		get(queryPath + "?timeout=0").wantSuccess(m)
	})
}

// The longest wait is as long as the time in which the server expects the whole request.
func TestLongestWaitKeepsTheConnection(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		m := startInOrder(env, 1, oneSlot, httpPath)[0]
		release := takeSlots(t, m.Admission)
		conns := sendAll(m, put(plainKey, "1"), put(plainKey, largeValue), put(plainKey, largeValue).with(chunked))
		for _, conn := range conns {
			conn.wantRefusal()
		}

		release()
		for _, conn := range conns {
			conn.send(conn.latest).wantSuccess()
		}
	})
}

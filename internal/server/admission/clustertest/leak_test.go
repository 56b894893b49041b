package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/server/admission"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestFailedRequestsReturnTheirSlots(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		s := startServer(env, httpPath)
		defer s.Close()

		for _, mustWait := range []bool{false, true} {
			if mustWait {
				time.AfterFunc(time.Second, takeSlots(t, s.control))
			}
			for _, c := range []call{put("/panic", "1"), get("/panic"), put("/abort", "1"), get("/abort")} {
				s.connect().send(c)
			}
			for _, value := range []string{largeValue[:1000], largeValue} {
				truncated := s.connect()
				truncated.writeText(put("/report", value).encode()[:500])
				truncated.Close()
			}

			s.connect().send(put("/report", "1")).wantSuccess()
			s.connect().send(get("/report")).wantSuccess()
			wantIdle(t, s.control)
		}
	})
}

// The disk is so slow that the queue outlasts the time that a shutdown allows.
func TestShutdownRespondsToWaitingRequests(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		var disk slowDisk
		m := startInOrder(env, 1, oneSlot, httpPath, disk.attachTo("n1"))[0]
		disk.setDelay(time.Second)

		var conns []*clientConn
		for range 8 {
			conns = append(conns, sendAll(m, put(plainKey, "1"), post("/buckets/b/keys", largeValue))...)
		}
		env.Await("a queue", func() bool { return m.Admission.Stats()[admission.Write].Waiting >= len(conns)-1 })

		m.Stop()
		statuses := map[int]int{}
		for _, conn := range conns {
			statuses[conn.receive().Status]++
		}
		if statuses[503] == 0 || statuses[201]+statuses[204]+statuses[503] != len(conns) {
			t.Errorf("the counts of the statuses are %v", statuses)
		}
		wantIdle(t, m.Admission)
	})
}

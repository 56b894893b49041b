package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/internal/server/admission"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// These tests show that a wait does not weaken the rules in docs/design/causality.md#late-attempts.

// forwarder is the position of a node that owns no key.
const forwarder = 3

func wantValue(m *nodetest.Node, path, want string) {
	m.Env.T.Helper()
	if got := get("/v1" + path).wantSuccess(m).Body; !strings.Contains(got, want) {
		m.Env.T.Errorf("%s has %.80q, want %s", path, got, want)
	}
}

func TestWriteThatIsAbandonedInTheQueueIsDropped(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		nodes := startInOrder(env, 4, oneSlot, httpPath)
		createKeys(nodes[1])
		env.AwaitMetadata(nodes)

		calls := []call{post("/v1"+setKey, `{"remove":"tea"}`)}
		for _, value := range []string{"2", largeValue} {
			calls = append(calls, post("/v1/buckets/b/batch", `{"op":"put","key":"k","value":"`+value+`"}`))
			for _, path := range []string{"/v1" + plainKey, "/v1" + linearizableKey} {
				calls = append(calls, remove(path), put(path, value), put(path, value).with(chunked))
			}
		}

		for _, m := range []*nodetest.Node{nodes[0], nodes[forwarder]} {
			release := takeSlots(t, m.Admission)
			conns := sendAll(m, calls...)
			time.Sleep(300 * time.Millisecond)
			for _, conn := range conns {
				conn.giveUp()
			}
			put("/v1"+plainKey, `"later"`).wantSuccess(nodes[1])
			put("/v1"+linearizableKey, `"later"`).wantSuccess(nodes[1])

			release()
			time.Sleep(2 * time.Second) // Nothing may be stored.
			wantValue(m, plainKey, "later")
			wantValue(m, linearizableKey, "later")
			wantValue(m, setKey, "tea")
			wantIdle(t, m.Admission)
		}
	})
}

func TestPromptCloseKeepsAWaitingWrite(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		m := startInOrder(env, 1, oneSlot, httpPath)[0]
		for _, c := range []call{put(plainKey, "1"), put(plainKey, "1").with(chunked)} {
			// The delay of an earlier body on the same connection must not count.
			time.AfterFunc(time.Second, takeSlots(t, m.Admission))
			conn := connect(m)
			conn.send(put(plainKey, largeValue)).wantSuccess()

			time.AfterFunc(time.Second, takeSlots(t, m.Admission))
			conn.send(c).halfClose().wantSuccess()
		}
	})
}

// After a network partition, a late close arrives together with the end of its request. The request
// then waits until the node has forgotten that partition.
func TestWaitOutlastsTheMemoryOfAnInterruption(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		nodes := startInOrder(env, 2, oneSlot, httpPath)
		m := nodes[0]
		release := takeSlots(t, m.Admission)
		addWaiters(t, m.Admission, 64) // The node examines only the first waiters before their turn.

		whole := connect(m)
		split := connect(m)
		split.writeText(strings.TrimSuffix(put("/buckets/b/keys/split", "2").encode(), "2"))
		time.Sleep(time.Millisecond) // The header arrives.

		env.Net.Partition([]string{m.Host()}, []string{nodes[1].Host(), "client"})
		whole.writeText(put("/buckets/b/keys/whole", "2").encode())
		split.writeText("2")
		time.Sleep(2 * time.Second)
		whole.closeWrite()
		split.closeWrite()

		env.Net.Heal(nodes[1].Host(), m.Host())
		env.Await("the end of the interruption", m.Transport.HasJustResumed)
		env.Net.HealAll()
		env.Await("the node to forget the interruption", func() bool { return !m.Transport.WasInterrupted() })

		if stats := m.Admission.Stats()[admission.Write]; stats.Waiting != 64+2 {
			t.Errorf("the writes have not waited for long enough: %+v", stats)
		}
		release()
		time.Sleep(time.Second) // Nothing may be stored.
		for _, key := range []string{"whole", "split"} {
			if !m.LocalObject(key).Missing() {
				t.Errorf("the abandoned write %q was stored", key)
			}
		}
	})
}

// A proxy hides that the client has left, so only the request id protects the later writes. The key
// itself forgets that id while the first attempt waits.
func TestFirstAttemptWaitsWhileItsRetryIsReplaced(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 4, oneSlot)
		other := nodes[1]
		other.SetProps(204, "b", `{"allow_mult":false}`)
		createKeys(other)
		env.AwaitMetadata(nodes)

		for _, path := range []string{plainKey, linearizableKey} {
			m := nodes[forwarder]
			release := takeSlots(t, m.Admission)
			first := connect(m).send(put(path, `"earlier"`).asAttempt(1, 1))
			time.Sleep(time.Second)

			conn := connect(other)
			conn.send(put(path, `"earlier"`).asAttempt(1, 2)).wantSuccess()
			for i := range register.TableSize {
				conn.send(put(path, fmt.Sprintf(`"later%d"`, i)).asAttempt(2+i, 2)).wantSuccess()
			}

			// The owner to which the attempt would be forwarded also loses its memory of recent writes.
			if path == plainKey {
				nodes[0].Stop()
				env.Restart(nodes, 0)
				env.AwaitInSync(nodes)
			}

			release()
			first.receive()
			wantValue(other, path, "later")
		}
	})
}

// The wait is too short to count by itself, but the node forgets its interruption meanwhile.
func TestShortWaitKeepsTheReadAfterAnInterruption(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		s := startServer(env, func(*node.Config) {})
		defer s.Close()

		for _, wasInterrupted := range []bool{true, false} {
			s.wasInterrupted.Store(wasInterrupted)
			release := takeSlots(t, s.control)
			conn := s.connect().send(put("/report", "1"))
			time.Sleep(50 * time.Millisecond)
			s.wasInterrupted.Store(false)

			release()
			nodetest.WantContains(t, conn.wantSuccess(), fmt.Sprint("delayed=", wasInterrupted))
		}
	})
}

// Some clients give up with a TLS close alert, and keep their socket open.
func TestCloseAlertIsSeenAfterAWait(t *testing.T) {
	onBothPaths(t, func(t *testing.T, env *nodetest.Env, httpPath func(*node.Config)) {
		s := startServer(env, httpPath)
		defer s.Close()

		for _, c := range []call{put("/report", ""), put("/report", "1"), put("/report", "1").with(chunked)} {
			time.AfterFunc(2*time.Second, takeSlots(t, s.control))
			conn := s.connectWithTLS().send(c)
			time.Sleep(time.Second)

			conn.halfClose().wantRefusal()
			time.Sleep(2 * time.Second) // The slots are released.
		}
	})
}

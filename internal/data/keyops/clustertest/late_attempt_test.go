package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// The node that wakes up is not an owner. It learns of the retry, but the owner that it would forward to does not ask.
func TestLateFirstAttemptIsNotForwarded(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/buckets/b/keys/k"
		nodes := staged.StartInOrder(env, 4, `{"allow_mult":false}`)
		env.CutApart(nodes[3:], nodes[:3])
		sentAt := time.Now()
		nodes[1].Want(204, "PUT", path, "1", staged.TimedAttempt(sentAt, 2)...)
		time.Sleep(62 * time.Second) // The owners remember a value of this age only if it is a retry.
		for id := 2; id <= 70; id++ {
			nodes[1].Want(204, "PUT", path, fmt.Sprint(id), staged.NumberedAttempt(id, 2)...)
		}
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		nodes[3].Want(503, "PUT", path, "1", staged.TimedAttempt(sentAt, 1)...)
		nodes[3].Want(204, "PUT", path, "69", staged.NumberedAttempt(69, 1)...) // The key itself remembers this request.
		if got := nodes[1].Want(200, "GET", path+"?r=all", "").Body; got != "70" {
			t.Errorf("the key has %s, want 70", got)
		}
	})
}

// The node that wakes up forwards an increment to an owner that was down during the retry and the delete.
func TestLateIncrementAtRestartedOwner(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/types/c/buckets/b/datatypes/k"
		nodes := staged.StartInOrder(env, 4, `{}`)
		nodes[0].SetType(204, "c", `{"datatype":"counter"}`)
		env.AwaitMetadata(nodes)
		nodetest.PauseRepair(nodes, true)
		env.CutApart(nodes[3:], nodes[:3])
		nodes[0].Stop()
		sentAt := time.Now()
		nodes[1].Want(204, "POST", path, "5", staged.TimedAttempt(sentAt, 2)...)
		nodes[1].Want(204, "DELETE", "/types/c/buckets/b/keys/k", "")
		time.Sleep(20 * time.Second) // The calls to the missing nodes time out.
		env.Restart(nodes, 0)
		nodetest.PauseRepair(nodes, true)
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		env.Net.Pause(nodes[0].Host()) // Read repair must not arrive before the increment.
		time.AfterFunc(150*time.Millisecond, func() { env.Net.Resume(nodes[0].Host()) })
		nodes[3].Want(204, "POST", path, "5", staged.TimedAttempt(sentAt, 1)...)
		nodes[1].Want(404, "GET", path+"?r=all", "")
	})
}

// A recovering node cannot read its own replica, but that replica is all that the write needs.
func TestRecoveringSurvivorAcceptsWrites(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 3, `{}`)
		nodes[0].Put("k", "v")
		nodes[2].Stop()
		nodes[0].Stop()
		nodes[0].WipeObjects()
		env.Restart(nodes, 0)
		env.AwaitUp(nodes[:2]...)
		env.Net.Pause(nodes[1].Host())
		defer env.Net.Resume(nodes[1].Host())
		time.Sleep(1600 * time.Millisecond)
		nodes[0].Want(204, "PUT", "/buckets/b/keys/k?w=1&dw=1&timeout=1000", "1", staged.FirstAttempt(1)...)
	})
}

func TestLoneSurvivorCountsNoFailures(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 3, `{"notfound_ok":false}`)
		env.CutApart(nodes[:1], nodes[1:])
		nodes[0].Want(204, "PUT", "/buckets/b/keys/k?w=1&dw=1", "1", staged.FirstAttempt(1)...)
		if s := nodes[0].Node.Coordinator().Stats(); s.Unsatisfied+s.Timeouts > 0 {
			t.Errorf("a successful write counts as %d quorum failures and %d timeouts", s.Unsatisfied, s.Timeouts)
		}
	})
}

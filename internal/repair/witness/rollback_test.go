package witness

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

var errInjected = errors.New("injected failure")

// testNode is a Witness with a simulated disk. All its calls go to peer.
type testNode struct {
	*Witness
	t    *testing.T
	name string
	peer *testNode
	view *cluster.View

	mu                    sync.Mutex // guards the disk and the calls while the worker runs
	disk                  []byte
	diskErr               error
	calls                 map[string]int // by member
	failingCall           int            // the number of the call to each member that fails, or 0
	position              Position
	rollbacks, staleVotes int
}

func newNode(t *testing.T, name string) *testNode {
	n := &testNode{t: t, name: name, calls: map[string]int{}}
	n.restart()
	return n
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) restart() {
	var err error
	n.Witness, err = Open(Config{
		Self: n.name, Files: n, Call: n.call, CallAddr: n.call, Logger: slog.New(slog.DiscardHandler),
		View:       func() *cluster.View { return n.view },
		Position:   func() Position { return n.position },
		LowOnSpace: func() bool { return false },
		StaleVotes: func() { n.staleVotes++ },
		RolledBack: func() {
			n.rollbacks++
			n.Resolve()
		},
	})
	n.must(err)
}

func (n *testNode) Load(string) ([]byte, error) {
	if n.disk == nil && n.diskErr == nil {
		return nil, fs.ErrNotExist
	}
	return n.disk, n.diskErr
}

func (n *testNode) Save(_ string, data []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.diskErr == nil {
		n.disk = data
	}
	return n.diskErr
}

func (n *testNode) call(ctx context.Context, member string, kind cluster.Kind, request []byte) ([]byte, error) {
	n.mu.Lock()
	n.calls[member]++
	fails := n.calls[member] == n.failingCall
	n.mu.Unlock()
	if fails {
		return nil, errInjected
	}

	server := rpc.NewServer(rpc.ServerConfig{})
	n.peer.Register(server)
	return server.CallLocal(ctx, n.name, kind, request)
}

// join gives the node a view in which it is the first of the named members, which are all up.
func (n *testNode) join(names ...string) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 1}
	n.view = &cluster.View{}
	for _, name := range names {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
		n.view.Alive = append(n.view.Alive, true)
	}
	var err error
	n.view.Ring, err = ring.New(d)
	n.must(err)
}

func (n *testNode) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(n.t.Context(), d)
	defer cancel()
	n.run(ctx)
}

// restoredPair returns a node whose run 1 ends at commit 10, and a witness that has seen commit 11.
func restoredPair(t *testing.T) (restored, witness *testNode) {
	restored, witness = newNode(t, "a"), newNode(t, "b")
	restored.peer, witness.peer = witness, restored
	witness.receive("a", message{Position: Position{1, 11}})
	restored.position = Position{2, 12}
	restored.must(restored.RecordEnd(1, 10))
	return restored, witness
}

func TestRollbackIsFoundWhicheverNodeCalls(t *testing.T) {
	for name, contact := range map[string]func(restored, witness *testNode){
		"the restored node starts": func(r, _ *testNode) { r.must(r.Compare(t.Context(), "address")) },
		"the witness starts":       func(_, w *testNode) { w.must(w.Compare(t.Context(), "address")) },
		"the restored node tells":  func(r, _ *testNode) { r.tell(t.Context(), "b") },
		"the witness tells":        func(_, w *testNode) { w.tell(t.Context(), "a") },
	} {
		restored, witness := restoredPair(t)
		witness.Flush()
		for range 2 { // The second contact must not start another recovery.
			restored.restart()
			witness.restart()
			contact(restored, witness)
			if restored.rollbacks != 1 || witness.rollbacks != 0 {
				t.Errorf("%s: the restored node has found %d rollbacks, and the witness %d", name, restored.rollbacks, witness.rollbacks)
			}
		}
	}
}

func TestComparisonFailsUnlessTheProofWasDelivered(t *testing.T) {
	for call := 1; call <= 2; call++ {
		_, witness := restoredPair(t)
		witness.failingCall = call
		if err := witness.Compare(t.Context(), "address"); !errors.Is(err, errInjected) {
			t.Errorf("call %d fails, and the comparison returns %v", call, err)
		}
	}
}

func TestStaleVotesAreReportedOnceIfTheSnapshotMayHaveVoted(t *testing.T) {
	type step = func(*testNode)
	serve := func(n *testNode) { n.BeforeServing() }
	resolve := func(n *testNode) { n.Resolve() }
	restart := (*testNode).restart
	prove := func(n *testNode) { n.tell(t.Context(), "b") }
	copyOf := func(run uint64) step { return func(n *testNode) { n.RolledBackTo(run) } }
	vote := func(isRecovering bool) step {
		return func(n *testNode) {
			if n.MustNotVote(0, func(uint16) bool { return isRecovering }) != isRecovering {
				t.Errorf("the decision to vote is wrong while recovering=%t", isRecovering)
			}
		}
	}

	for name, c := range map[string]struct {
		steps []step
		want  int
	}{
		"no vote":                       {[]step{serve, prove, restart, prove}, 0},
		"a vote":                        {[]step{serve, vote(false), vote(true), prove}, 1},
		"a refused vote":                {[]step{serve, vote(true), prove}, 0},
		"a vote after the recovery":     {[]step{prove, vote(false), resolve}, 0},
		"a start that failed":           {[]step{restart, prove}, 0},
		"an earlier process has served": {[]step{serve, restart, prove, restart, prove}, 1},
		"a recovery precedes the proof": {[]step{serve, restart, resolve, restart, prove}, 1},
		"a copy that has served":        {[]step{serve, restart, copyOf(1)}, 1},
		"a copy of another run":         {[]step{serve, restart, copyOf(7)}, 0},
	} {
		restored, _ := restoredPair(t)
		for _, take := range c.steps {
			take(restored)
		}
		if restored.staleVotes != c.want {
			t.Errorf("%s: %d reports, want %d", name, restored.staleVotes, c.want)
		}
	}
}

func TestCrashDuringAReportOfStaleVotesRepeatsTheReport(t *testing.T) {
	restored, _ := restoredPair(t)
	restored.BeforeServing()
	restored.MustNotVote(0, func(uint16) bool { return false })
	var diskAtCrash []byte
	restored.cfg.StaleVotes = func() { diskAtCrash = restored.disk }
	restored.tell(t.Context(), "b")

	restored.disk = diskAtCrash
	restored.restart()
	restored.tell(t.Context(), "b")
	if restored.staleVotes != 1 {
		t.Errorf("%d reports after the restart, want 1", restored.staleVotes)
	}
}

func TestStoreIsComparedWithTheLastCleanShutdown(t *testing.T) {
	n := newNode(t, "a")
	n.RecordShutdown(Position{1, 10})
	n.restart()
	for end, want := range map[Position][2]bool{{1, 10}: {true, false}, {1, 9}: {false, true}, {1, 11}: {}, {2, 9}: {}, {2, 10}: {}} {
		if isSame, isRolledBack := n.CheckShutdown(end); [2]bool{isSame, isRolledBack} != want {
			t.Errorf("a store that ends at %v is the same: %t, and rolled back: %t", end, isSame, isRolledBack)
		}
	}
}

func TestDiskErrorLosesNoEvidence(t *testing.T) {
	n := newNode(t, "a")
	n.disk = []byte("corrupt")
	n.restart()

	n.diskErr = errInjected
	if _, err := Open(n.cfg); !errors.Is(err, errInjected) {
		t.Errorf("a failure to read is reported as %v", err)
	}
	if err := n.RecordEnd(1, 10); !errors.Is(err, errInjected) {
		t.Errorf("a failure to save is reported as %v", err)
	}

	n.diskErr = nil
	n.Flush()
	n.restart()
	n.receive("b", message{Seen: []Position{{1, 11}}})
	if n.rollbacks != 1 {
		t.Error("the end of the run was not saved when the disk worked again")
	}
}

func TestEveryMemberIsToldEachPositionUntilItResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a")
		n.peer = newNode(t, "b")
		n.join("a", "b", "c", "d", "e", "f", "g")
		n.view.Alive[6] = false
		wantCalls := func(when string, toUp, toDown int) {
			t.Helper()
			for member, want := range map[string]int{"a": 0, "b": toUp, "f": toUp, "g": toDown} {
				if n.calls[member] != want {
					t.Errorf("%s: %s was called %d times, want %d", when, member, n.calls[member], want)
				}
			}
		}

		n.failingCall = 1
		n.runFor(10 * roundInterval)
		wantCalls("after a failed call", 2, 0)

		n.position = Position{1, 1}
		n.runFor(10 * roundInterval)
		wantCalls("after a commit", 3, 0)

		n.Voted()
		n.runFor(roundInterval / 2)
		wantCalls("after a vote", 3, 1)

		// The members take turns if every round has a new position.
		for range 2 {
			n.position.Commit++
			n.runFor(roundInterval * 3 / 2)
		}
		if n.calls["b"] == 3 || n.calls["f"] == 3 {
			t.Errorf("a member was left out of two rounds: %v", n.calls)
		}
	})
}

func TestPositionsOfMembersAreSavedWithoutAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a")
		n.join("a", "b")
		n.view.Alive[1] = false
		n.receive("b", message{Position: Position{1, 11}})
		n.receive("former", message{Position: Position{2, 5}})
		n.runFor(saveInterval + time.Millisecond)

		n.restart()
		if len(n.messageFor("b").Seen) != 1 || len(n.messageFor("former").Seen) != 0 {
			t.Errorf("after a crash, the node remembers %v", n.record.Seen)
		}
	})
}

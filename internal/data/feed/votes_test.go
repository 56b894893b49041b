package feed

import "testing"

func TestVotesSaveTheQuorumRead(t *testing.T) {
	for _, test := range []struct {
		name         string
		writtenAt    []int // The watcher is at member 0.
		isRecovering bool
		quorumReads  int
	}{
		{name: "all owners have the write", writtenAt: []int{0, 1, 2}},
		{name: "a majority has the write", writtenAt: []int{0, 2}},
		{name: "only the local replica has the write", writtenAt: []int{0}, quorumReads: 1},
		{name: "the local replica is behind", writtenAt: []int{1, 2}, quorumReads: 1},
		{name: "the local replica is recovering", writtenAt: []int{0, 1, 2}, isRecovering: true, quorumReads: 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			runCluster(t, func(t *testing.T, c *testCluster) {
				c.put("k", 1)
				w := c.watch("now").follow()
				c.nodes[0].isRecovering.Store(test.isRecovering)
				c.put("k", 2, test.writtenAt...)
				w.follow().mustHave(versions{"k": 2})
				if reads := int(c.reads.Load()); reads != test.quorumReads || w.events != 1 {
					t.Errorf("got %d quorum reads and %d events, want %d and 1", reads, w.events, test.quorumReads)
				}
			})
		})
	}
}

// Member 1 has lost version 2, which member 0 has missed. Both then receive version 1 late.
func TestARecoveringMemberHasNoVote(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		c.nodes[1].isRecovering.Store(true)
		c.readFrom(func(string) []int { return []int{0, 2} })
		w := c.watch("now").follow()
		c.put("k", 2, 2)
		w.followFor(2 * pollWait).mustHave(versions{"k": 2})
		c.put("k", 1, 0, 1)
		w.follow().mustHave(versions{"k": 2})
	})
}

func TestEntriesFromBeforeTheWatchNeedAQuorumRead(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		start := c.cursorOfNow()
		c.put("k", 1)
		c.watch(start).follow().mustHave(versions{"k": 1})
		if reads := c.reads.Load(); reads != 1 {
			t.Errorf("got %d quorum reads, want 1", reads)
		}
	})
}

func TestOnlyPollsThatFollowAMemberInSyncHaveVotes(t *testing.T) {
	var q queue
	inSync := pollResponse{now: 1, ringVersion: 1}
	for _, step := range []struct {
		name     string
		response pollResponse
		want     epoch
	}{
		{"the first poll", inSync, 0},
		{"the second poll", inSync, 1},
		{"a poll that stops before the end", pollResponse{now: 1, ringVersion: 1, end: 1}, 0},
		{"the poll for the rest", inSync, 0},
		{"a poll of a recovering member", pollResponse{now: 1, ringVersion: 1, recovering: true}, 0},
		{"the first poll after the recovery", inSync, 0},
		{"the first poll with a new ring", pollResponse{now: 1, ringVersion: 2}, 0},
		{"the second poll with that ring", pollResponse{now: 1, ringVersion: 2}, 1},
		{"a poll of an older release", pollResponse{ringVersion: 2}, 0},
	} {
		got := q.admitVotes(&pollResult{response: step.response, epoch: 1})
		if got != step.want {
			t.Errorf("%s: got the epoch %d, want %d", step.name, got, step.want)
		}
	}
}

func TestAnOutdatedEntryIsNotAVote(t *testing.T) {
	const sent, other = 1, 2 // versions
	b := newTestBacklog()
	logVote := func(member memberID, polledIn epoch) {
		b.log(member, "k", other)
		entries := b.queues[member].entries
		entries[len(entries)-1].votedIn = polledIn
	}
	mustHaveVotes := func(when string, want int) {
		t.Helper()
		changes, _, _ := b.selectChanges(b.now.Add(holdTime), 2)
		if got := changes[0].countLogged(other, onlyVotes); got != want {
			t.Fatalf("%s: got %d votes, want %d", when, got, want)
		}
	}
	beforeRead := b.reads.currentEpoch()
	b.log(2, "k", sent)
	b.mustProduce(t, holdTime, true, "[k] 0 0 1")

	logVote(0, beforeRead)
	mustHaveVotes("after a poll that a quorum read has overtaken", 0)
	logVote(1, b.reads.currentEpoch())
	mustHaveVotes("after a later poll", 1)
	b.log(1, "k", sent)
	mustHaveVotes("after a later entry that needs no event", 0)
}

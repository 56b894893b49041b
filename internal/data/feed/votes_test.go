package feed

import (
	"testing"
	"time"
)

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
		{name: "the local replica is recovering", writtenAt: []int{0, 1}, isRecovering: true, quorumReads: 1},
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

func TestOnlyPollsThatFollowTheEndOfALogHaveVotes(t *testing.T) {
	var q queue
	now := time.Unix(1, 0)
	for _, step := range []struct {
		name     string
		pause    time.Duration
		response pollResponse
		want     epoch
	}{
		{name: "the first poll"},
		{name: "the second poll", want: 1},
		{name: "a poll that stops before the end", response: pollResponse{end: 1}},
		{name: "the poll for the rest"},
		{name: "a poll after a short pause", pause: maxPollGap - 1, want: 1},
		{name: "a poll after a long pause", pause: maxPollGap},
		{name: "a poll of a refilling member", response: pollResponse{refilling: true}},
	} {
		start := now.Add(step.pause)
		now = start.Add(pollWait)
		got := q.admitVotes(&pollResult{response: step.response, epoch: 1, startedAt: start, finishedAt: now})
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

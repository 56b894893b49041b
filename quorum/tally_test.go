package quorum

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

var (
	readVotes  = []string{"v", "m", "fv", "fm", "x"}
	writeVotes = []string{"a", "d", "fa", "fd", "x"}
)

func count(votes []string, of ...string) int {
	n := 0
	for _, v := range votes {
		if slices.Contains(of, v) {
			n++
		}
	}
	return n
}

// naiveOutcome computes the outcome by trying every possible vote of the open slots. The last
// fallbackOnly slots can be filled only by fallback nodes. The owners of the first awaited fallback
// votes may still replace those votes.
func naiveOutcome(votes []string, slots, fallbackOnly, awaited int, kinds []string, met func([]string) bool) outcome {
	if met(votes) {
		return quorumMet
	}
	if canBeMet(votes, slots, fallbackOnly, awaited, kinds, met) {
		return quorumPending
	}
	return quorumFailed
}

func canBeMet(votes []string, slots, fallbackOnly, awaited int, kinds []string, met func([]string) bool) bool {
	if met(votes) {
		return true
	}
	if len(votes) < slots {
		for _, k := range kinds {
			if len(votes) >= slots-fallbackOnly && k[0] != 'f' && k != "x" {
				continue
			}
			if canBeMet(append(slices.Clone(votes), k), slots, fallbackOnly, awaited, kinds, met) {
				return true
			}
		}
	}
	if awaited == 0 {
		return false
	}
	i := slices.IndexFunc(votes, func(v string) bool { return v[0] == 'f' })
	for _, k := range kinds {
		if k[0] == 'f' || k == "x" || votes[i] == "fv" && k == "m" {
			continue // an owner's "not found" does not hide its fallback's value
		}
		owned := slices.Clone(votes)
		owned[i] = k
		if canBeMet(owned, slots, fallbackOnly, awaited-1, kinds, met) {
			return true
		}
	}
	return false
}

// maxAwaited returns the number of fallback votes whose owners may still be awaited. A fallback's
// "not found" fills such a slot only if it counts towards R.
func maxAwaited(votes []string, read *readTally) int {
	if read != nil && (count(votes, "v", "fv") == 0 || !read.notFoundOK) {
		return count(votes, "fv")
	}
	return count(votes, "fv", "fm", "fa", "fd")
}

// naiveRead returns the condition under which a read succeeds, as the documentation states it.
func naiveRead(t *readTally) func([]string) bool {
	return func(votes []string) bool {
		l, n := t.quorums, t.slots
		if count(votes, "v", "fv") > 0 {
			if t.notFoundOK {
				return count(votes, "v", "fv", "m", "fm") >= max(l.r, l.nodeConfirms) && count(votes, "v", "m") >= l.pr
			}
			return count(votes, "v", "fv") >= max(l.r, l.nodeConfirms) && count(votes, "v") >= l.pr
		}
		denials := count(votes, "m")
		if denials < l.r || denials < l.pr || denials < l.nodeConfirms {
			return false
		}
		return t.notFoundOK || denials == n || t.basicQuorum && denials > n/2
	}
}

func naiveWrite(t *writeTally) func([]string) bool {
	return func(votes []string) bool {
		l, acks := t.quorums, count(votes, "a", "d", "fa", "fd")
		return acks >= max(l.w, l.dw, l.nodeConfirms) && count(votes, "a", "d") >= l.pw
	}
}

func TestTalliesAgainstNaive(t *testing.T) {
	longtest.Heavy(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	seen := map[outcome]int{}
	for range 20000 {
		n := 1 + rnd.IntN(5)
		level := func() int { return rnd.IntN(n + 1) }
		read := readTally{
			slots: n, quorums: readQuorums{r: max(1, level()), pr: level(), nodeConfirms: level()},
			notFoundOK: rnd.IntN(2) == 0, basicQuorum: rnd.IntN(2) == 0,
		}
		write := writeTally{slots: n, quorums: writeQuorums{w: level(), pw: level(), dw: max(1, level()), nodeConfirms: level()}}
		var reads, writes []string
		for i := rnd.IntN(n + 1); i > 0; i-- {
			reads = append(reads, readVotes[rnd.IntN(len(readVotes))])
			writes = append(writes, writeVotes[rnd.IntN(len(writeVotes))])
			voteRead(&read, reads[len(reads)-1])
			voteWrite(&write, writes[len(writes)-1])
		}
		read.openFallbackOnly, write.openFallbackOnly = rnd.IntN(read.openSlots()+1), rnd.IntN(write.openSlots()+1)
		sortFallbacksFirst(reads)
		sortFallbacksFirst(writes)
		read.awaitedOwners, write.awaitedOwners = rnd.IntN(maxAwaited(reads, &read)+1), rnd.IntN(maxAwaited(writes, nil)+1)
		got, want := read.outcome(), naiveOutcome(reads, n, read.openFallbackOnly, read.awaitedOwners, readVotes, naiveRead(&read))
		if got != want {
			t.Fatalf("read %+v after %v: %v, want %v", read, reads, got, want)
		}
		seen[got]++
		if got == quorumFailed {
			checkShortfall(t, read.failedQuorum(), map[string]int{"R": read.quorums.r, "PR": read.quorums.pr, "node_confirms": read.quorums.nodeConfirms})
		}
		got, want = write.outcome(), naiveOutcome(writes, n, write.openFallbackOnly, write.awaitedOwners, writeVotes, naiveWrite(&write))
		if got != want {
			t.Fatalf("write %+v after %v: %v, want %v", write, writes, got, want)
		}
		seen[got]++
		if got == quorumFailed {
			checkShortfall(t, write.failedQuorum(), map[string]int{
				"W": write.quorums.w, "PW": write.quorums.pw, "DW": write.quorums.dw, "node_confirms": write.quorums.nodeConfirms,
			})
		}
	}
	if seen[quorumPending] < 1000 || seen[quorumMet] < 1000 || seen[quorumFailed] < 1000 {
		t.Errorf("outcomes %v: the votes are not varied enough", seen)
	}
}

// sortFallbacksFirst moves the votes of fallback nodes to the front, starting with values, because
// those are the votes that may be awaited.
func sortFallbacksFirst(votes []string) {
	slices.SortStableFunc(votes, func(a, b string) int { return cmp.Compare(rankVote(a), rankVote(b)) })
}

func rankVote(v string) int {
	return slices.Index([]string{"fv", "fm", "fa", "fd", "v", "m", "a", "d", "x"}, v)
}

// checkShortfall checks that the reported quorum was requested and was not reached.
func checkShortfall(t *testing.T, s shortfall, levels map[string]int) {
	t.Helper()
	if want, ok := levels[s.level]; !ok || s.want != want || s.got >= s.want || s.got < 0 {
		t.Fatalf("shortfall %+v of levels %v", s, levels)
	}
}

// No further vote changes a failed outcome, or the outcome of a write that has met its quorums.
func TestOutcomesAreFinal(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 20000 {
		n := 1 + rnd.IntN(6)
		level := func() int { return rnd.IntN(n + 1) }
		read := readTally{
			slots: n, quorums: readQuorums{r: max(1, level()), pr: level(), nodeConfirms: level()},
			notFoundOK: rnd.IntN(2) == 0, basicQuorum: rnd.IntN(2) == 0,
		}
		write := writeTally{slots: n, quorums: writeQuorums{w: level(), pw: level(), dw: max(1, level()), nodeConfirms: level()}}
		wasRead, wasWrite := read.outcome(), write.outcome()
		for range n {
			voteRead(&read, readVotes[rnd.IntN(len(readVotes))])
			voteWrite(&write, writeVotes[rnd.IntN(len(writeVotes))])
			if wasRead == quorumFailed && read.outcome() != quorumFailed {
				t.Fatalf("read %+v is no longer failed", read)
			}
			if wasWrite != quorumPending && write.outcome() != wasWrite {
				t.Fatalf("write %+v was %v", write, wasWrite)
			}
			wasRead, wasWrite = read.outcome(), write.outcome()
		}
		if wasRead == quorumPending || wasWrite == quorumPending {
			t.Fatalf("pending after all votes: %+v, %+v", read, write)
		}
	}
}

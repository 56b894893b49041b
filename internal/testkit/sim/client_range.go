package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/data/backup/archive"
	"cartwheel/ring"
)

// The keys of kvClient are rewritten so often that a range read could miss a write unnoticed. The keys
// in rangeBucket are written only a few times. They come in groups with a common prefix, which a drop
// may remove once the writer has moved on. Each bucket in rangeType has a single key.
const (
	rangeBucket  = "ranges"
	rangeType    = "ranges"
	keysPerGroup = 6
)

func isRangeKey(key ring.Key) bool { return key.Bucket == rangeBucket || key.Type == rangeType }

// rangeClient writes and drops those keys, and reads them with every user of the range read except
// index queries (see indexClient). It does nothing unless the plan enables it.
type rangeClient struct {
	c       *Cluster
	h       *History
	log     func(format string, args ...any)
	workers []func(until time.Time)
	codec   archive.Codec

	mu       sync.Mutex
	finished []string       // the prefixes of the groups that are neither written nor dropped
	reads    []*rangeRead   // the successful reads that have not been checked yet
	counts   map[string]int // see Outcome.Ranges
}

func newRangeClient(c *Cluster, h *History, log func(format string, args ...any)) *rangeClient {
	s := &rangeClient{c: c, h: h, log: log, counts: map[string]int{}}
	if !c.plan.readsRanges {
		return s
	}

	s.addWorker(5*time.Second, s.dropRandomGroup) // runWithoutRepair leaves out the first worker.
	s.addWorker(300*time.Millisecond, s.newWriter("ka"))
	s.addWorker(300*time.Millisecond, s.newWriter("kb"))
	s.addWorker(600*time.Millisecond, s.readRandomRange)
	s.addWorker(600*time.Millisecond, s.readRandomRange)
	return s
}

// addWorker adds a worker that repeats a step, with a random pause before each.
func (s *rangeClient) addWorker(maxPause time.Duration, step func(*rand.Rand)) {
	rng := rand.New(rand.NewPCG(s.c.plan.seed, uint64(160+len(s.workers))))

	s.workers = append(s.workers, func(until time.Time) {
		for {
			pause := time.Duration(rng.Int64N(int64(maxPause)))
			time.Sleep(min(pause, time.Until(until)))
			if !time.Now().Before(until) {
				return
			}
			step(rng)
		}
	})
}

// createBuckets gives the client's buckets the planned properties. It returns false if it has failed the test.
func (s *rangeClient) createBuckets() bool {
	if !s.c.plan.readsRanges {
		return true
	}

	props := s.c.plan.bucketProps()
	body, _ := json.Marshal(map[string]any{"props": props}) // The properties are plain values.
	props["changes"] = longRetention
	withFeed, _ := json.Marshal(map[string]any{"props": props})

	return s.c.createBucketType(rangeType, string(body)) && s.c.spreadProps("/buckets/"+rangeBucket+"/props", string(withFeed), longRetention)
}

// newWriter returns a step that writes a new key, or replaces or deletes an earlier key of the current group.
// Its requests have the bucket's sloppy quorums, and the names of its keys start with name.
func (s *rangeClient) newWriter(name string) (step func(*rand.Rand)) {
	writer := &kvClient{c: s.c, h: s.h, name: name, style: sloppyQuorums, lastReads: map[ring.Key]readResult{}, writesRanges: true}
	var group []ring.Key
	prefix, groups := name+"00-", 0

	return func(rng *rand.Rand) {
		writer.rng = rng

		switch roll := rng.IntN(8); {
		case roll == 0:
			writer.writeKey(ring.Key{Type: rangeType, Bucket: fmt.Sprintf("%08x", rng.Uint32()), Key: "k"})
		case roll < 4 && len(group) > 0:
			key := group[rng.IntN(len(group))]
			writer.readKey(key)
			writer.writeKey(key)
		case len(group) < keysPerGroup:
			group = append(group, ring.Key{Type: ring.DefaultType, Bucket: rangeBucket, Key: fmt.Sprint(prefix, len(group))})
			writer.writeKey(group[len(group)-1])
		default:
			s.mu.Lock()
			defer s.mu.Unlock()
			s.finished = append(s.finished, prefix)

			groups++
			group, prefix = nil, fmt.Sprintf("%s%02d-", name, groups)
		}
	}
}

// writes returns the writes to the keys in rangeBucket that have the prefix, in the order of their keys.
func (s *rangeClient) writes(prefix string) []*write {
	s.h.mu.Lock()
	defer s.h.mu.Unlock()

	isOther := func(w *write) bool { return w.key.Bucket != rangeBucket || !strings.HasPrefix(w.key.Key, prefix) }
	writes := slices.DeleteFunc(slices.Collect(maps.Values(s.h.writes)), isOther)
	slices.SortFunc(writes, func(a, b *write) int { return strings.Compare(a.key.Key, b.key.Key) })
	return writes
}

// keys returns the distinct keys of those writes.
func (s *rangeClient) keys(prefix string) (keys []ring.Key) {
	for _, w := range s.writes(prefix) {
		keys = append(keys, w.key)
	}
	return slices.Compact(keys)
}

// dropRandomGroup drops a finished group. checkHistory finds out what the drop has removed.
func (s *rangeClient) dropRandomGroup(rng *rand.Rand) {
	s.mu.Lock()
	if len(s.finished) == 0 {
		s.mu.Unlock()
		return
	}
	i := rng.IntN(len(s.finished))
	prefix := s.finished[i]
	s.finished = slices.Delete(s.finished, i, i+1)
	s.mu.Unlock()

	for _, w := range s.writes(prefix) {
		w.dropStart = time.Now() // No other goroutine uses these writes while the clients run.
	}
	s.read(&rangeRead{kind: prefixDrop, typ: ring.DefaultType, bucket: rangeBucket, prefix: prefix, values: true, isPartial: rng.IntN(3) == 0}, rng)
}

// randomReadKinds are the kinds of readRandomRange.
var randomReadKinds = []readKind{unsortedList, sortedList, keyCounting, bucketList, valueList, keyQuery, backupRead, feedReplay}

func (s *rangeClient) readRandomRange(rng *rand.Rand) {
	p := &rangeRead{kind: randomReadKinds[rng.IntN(len(randomReadKinds))], typ: ring.DefaultType, bucket: rangeBucket}
	p.isPartial = p.kind != feedReplay && rng.IntN(3) == 0

	switch p.kind {
	case bucketList:
		p.typ, p.bucket = rangeType, ""
	case backupRead:
		p.values = true
	default:
		p.prefix = []string{"k", "ka", "kb"}[rng.IntN(3)]
		p.values = p.kind == valueList || p.kind == feedReplay || p.kind == keyQuery && rng.IntN(2) == 0
	}

	// The keys of kvClient have many siblings, and change during the read.
	if p.prefix == "k" && p.kind != feedReplay && rng.IntN(2) == 0 {
		p.bucket = clientKey(0).Bucket
	}
	s.read(p, rng)
}

// read sends a read to a random machine, and records its result if it succeeds.
func (s *rangeClient) read(p *rangeRead, rng *rand.Rand) {
	active := s.c.activeMachines()
	via := active[rng.IntN(len(active))]
	n, _ := s.c.runningNode(via)
	if n == nil || n.View() == nil {
		return
	}

	p.via, p.start, p.firstRing = s.c.machines[via].name, time.Now(), n.View().Ring.Version()
	request := rangeRequest{c: s.c, h: s.h, rng: rng, via: via, node: n, codec: &s.codec, rangeRead: p}
	err := request.send()
	p.end, p.lastRing = time.Now(), s.c.observeRings().Version()

	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.counts[countFailedReads]++
		return
	}

	s.reads = append(s.reads, p)
	if violation := p.checkOrder(); violation != "" {
		s.c.t.Errorf("%v: %s", p, violation)
	}
}

// runWithoutRepair runs this client and the index client in half of the histories, before any other fault. A network partition cuts
// the fallback nodes of one partition off from its owners, and then heals. An operator has paused hinted handoff
// and anti-entropy, so that reads succeed while some writes exist only as hints or on some of their owners.
func (s *rangeClient) runWithoutRepair(queries *indexClient) {
	c := s.c
	rng := rand.New(rand.NewPCG(c.plan.seed, 159))
	if !c.plan.readsRanges || c.plan.nodes == 1 || rng.IntN(2) == 0 {
		return
	}

	steer := func(action string) {
		c.waitFor("the repairs to "+action, func() bool {
			return c.send(0, http.MethodPost, "/cluster/change/"+action, "", nil).Status == http.StatusNoContent
		})
	}

	r := c.observeRings()
	var cutOff []int
	for _, member := range r.Preference(uint16(rng.IntN(r.Partitions())))[min(c.plan.nval, c.plan.nodes-1):] {
		cutOff = append(cutOff, c.machineNamed(r.Members()[member].Name))
	}

	var clients sync.WaitGroup
	until := time.Now().Add(18 * time.Second)
	for _, run := range append(slices.Clone(s.workers[1:]), queries.run) {
		clients.Go(func() { run(until) })
	}

	steer("pause")
	time.Sleep(time.Second)
	s.log("isolate the machines %v while the repairs are paused", cutOff)
	c.isolateMachines(cutOff...)
	time.Sleep(9 * time.Second)

	s.log("heal the links")
	c.net.HealAll()
	time.Sleep(5 * time.Second)

	// The drops come last, so that the other reads can require the keys until then.
	for range 6 {
		dropRNG := rand.New(rand.NewPCG(rng.Uint64(), 0))
		clients.Go(func() { s.dropRandomGroup(dropRNG) })
	}

	time.Sleep(time.Until(until))
	steer("resume")

	clients.Wait()
	c.waitFor("all nodes to see each other as up", c.allMembersUp)
}

const (
	countFailedReads   = "failed"
	countReadsWithGaps = "with gaps"
)

// checkHistory returns the violations of the reads since its last call. The cluster must have converged.
func (s *rangeClient) checkHistory() (violations []string) {
	partitionOf := s.c.observeRings().Partition

	for _, p := range s.reads {
		if p.kind == prefixDrop && !s.findDropped(p) {
			continue
		}

		found, required := s.h.checkRangeReads([]*rangeRead{p}, partitionOf)
		violations = append(violations, found...)

		s.counts[string(p.kind)]++
		s.counts[requiredOf(p.kind)] += required
		s.counts[countReadsWithGaps] += min(1, len(p.gaps))
	}

	s.reads = nil
	return violations
}

// requiredOf returns the name under which Outcome.Ranges counts the values that the reads of a kind had to find.
func requiredOf(kind readKind) string { return string(kind) + " required" }

// findDropped sets the hits of a drop to the values that no longer exist. It returns false if
// the drop cannot be checked, because a data loss may have destroyed its tombstones.
func (s *rangeClient) findDropped(p *rangeRead) bool {
	if !s.h.lastLoss().Before(p.start) {
		return false
	}

	objects, ok := s.c.readWithQuorums(s.keys(p.prefix))
	for key, o := range objects {
		remaining, hit := requestIDs(o), newKeyHit(key.Key, nil)
		for _, w := range s.writes(key.Key) {
			hit.writes[w.id] = !remaining[w.id]
		}
		p.hits = append(p.hits, hit)
	}
	return ok
}

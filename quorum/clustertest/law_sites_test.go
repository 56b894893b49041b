package clustertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

const (
	supportedRoundTrip = 500 * time.Millisecond
	// learningTime is how long the manual allows idle nodes to notice a longer distance.
	learningTime = 10 * time.Second

	siteNodes, firstSiteNodes = 7, 4
	// The members' ids are random. With few partitions, a ring can lack the owners that a trial needs.
	sitePartitions = 128
	// The trials run in about this many waves. The trials of one wave start together.
	waves = 16
)

// sites is a cluster at two sites.
type sites struct {
	env   *nodetest.Env
	nodes []*nodetest.Node
	keys  int // how many key names have been tried
}

// setDistance sets the round trip between two groups of nodes.
func setDistance(env *nodetest.Env, one, other []*nodetest.Node, roundTrip time.Duration) {
	for _, a := range one {
		for _, b := range other {
			env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: roundTrip / 2})
			env.Net.SetLink(b.Host(), a.Host(), memnet.Link{Delay: roundTrip / 2})
		}
	}
}

// startSites starts a cluster on a fast network, and prepares the bucket and the key of each trial.
func startSites(env *nodetest.Env, trials []*trial) *sites {
	s := &sites{env: env, nodes: env.StartCluster(siteNodes, func(c *node.Config) { c.Partitions = sitePartitions })}
	env.AwaitInSync(s.nodes)

	created := map[string]bool{"/v1/types/default/props": true}
	for _, x := range trials {
		for _, setting := range x.configure() {
			if !created[setting.path] {
				created[setting.path] = true
				s.nodes[0].Want(http.StatusNoContent, "PUT", setting.path, setting.properties, nodetest.AsJSON...)
			}
		}
		s.place(x)
	}
	env.AwaitMetadata(s.nodes)
	env.AwaitInSync(s.nodes)

	for wave := range slices.Chunk(trials, len(trials)/waves+1) {
		runTogether(wave, (*trial).prepare)
	}
	return s
}

type setting struct{ path, properties string }

// configure chooses the trial's bucket, and returns the properties of its type and of the bucket.
func (x *trial) configure() []setting {
	name := fmt.Sprintf("n%d", x.n)
	quorums := fmt.Sprintf(`"n_val":%d`, x.n)
	if x.source != onRequest {
		name += fmt.Sprintf("r%dw%d", x.r, x.w)
		quorums += fmt.Sprintf(`,"r":%d,"w":%d,"sloppy_quorum":%t`, x.r, x.w, !x.isStrict)
	}

	family := x.write.family
	common := family.properties + `,"changes":"1d"`
	if x.source == onType {
		x.key = ring.Key{Type: family.name + "-" + name, Bucket: "b"}
		return []setting{{"/v1/types/" + x.key.Type + "/props", "{" + common + "," + quorums + "}"}}
	}

	x.key = ring.Key{Type: family.name, Bucket: name}
	return []setting{
		{"/v1/types/" + x.key.Type + "/props", "{" + common + "}"},
		{"/v1" + x.bucketPath() + "/props", "{" + quorums + "}"},
	}
}

// place finds a key and two nodes that fit the trial's places.
func (s *sites) place(x *trial) {
	for range 100_000 {
		s.keys++
		x.key.Key = fmt.Sprintf("k%08d", s.keys)
		writer := s.keys % siteNodes
		reader := s.keys / siteNodes % siteNodes

		owners := nodetest.PreferenceIndices(s.nodes, x.key)[:x.n]
		if x.fits(owners, writer, reader) {
			x.writer = s.nodes[writer]
			x.reader = s.nodes[reader]
			return
		}
	}
	s.env.T.Fatalf("%v: no key has such owners", x)
}

func (x *trial) fits(owners []int, writer, reader int) bool {
	if x.fault != nil {
		return x.fault.fits(owners, writer, reader)
	}
	if x.isStrict { // The owner that misses the write is the most likely node to return a stale value.
		isReaderRight := reader != secondVictim && x.places.readerOwns == (reader == firstVictim)
		return slices.Contains(owners, firstVictim) && writer != firstVictim && isReaderRight
	}

	isDistant := func(i int) bool { return (i < firstSiteNodes) != (writer < firstSiteNodes) }
	actual := places{writerOwns: slices.Contains(owners, writer), readerOwns: slices.Contains(owners, reader), areNear: !isDistant(reader)}
	if x.places.ownersAtWriter > 0 {
		actual.ownersAtWriter = len(slices.DeleteFunc(owners, isDistant))
	}
	return writer != reader && actual == x.places
}

// The first victim fails during the writes, and the second victim during the reads.
const firstVictim, secondVictim = 1, 2

func (s *sites) firstVictim() *nodetest.Node  { return s.nodes[firstVictim] }
func (s *sites) secondVictim() *nodetest.Node { return s.nodes[secondVictim] }

func (s *sites) allBut(m *nodetest.Node) []*nodetest.Node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(other *nodetest.Node) bool { return other == m })
}

// runAtDistance moves the sites apart, and then reads each key as soon as its write is acknowledged.
func (s *sites) runAtDistance(trials []*trial) {
	setDistance(s.env, s.nodes[:firstSiteNodes], s.nodes[firstSiteNodes:], supportedRoundTrip)
	time.Sleep(learningTime)

	inWaves(trials, func(x *trial) {
		x.runWrite()
		x.runRead()
	})
}

// inWaves starts each wave on quiet links, because other traffic would show that an owner is alive.
func inWaves(trials []*trial, run func(*trial)) {
	for wave := range slices.Chunk(trials, len(trials)/waves+1) {
		runTogether(wave, (*trial).takeCursor)
		time.Sleep(supportedRoundTrip)
		runTogether(wave, run)
	}
}

func runTogether(trials []*trial, run func(*trial)) {
	var running sync.WaitGroup
	for _, x := range trials {
		running.Go(func() { run(x) })
	}
	running.Wait()
}

// wantNoReplacedOwner checks that no node has given up on an owner.
func (s *sites) wantNoReplacedOwner() {
	for _, m := range s.nodes {
		if stats := m.Coordinator().Stats(); stats.HintsSent+stats.FallbackReads+stats.FallbackMints > 0 {
			s.env.T.Errorf("%s has used fallback nodes although all nodes are up: %+v", m.Config.Name, stats)
		}
	}
	if strings.Contains(s.env.Logs.String(), "unresponsive") {
		s.env.T.Error("a node has reported a peer as unresponsive")
	}
}

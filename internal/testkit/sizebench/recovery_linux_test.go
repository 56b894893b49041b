package sizebench

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/cluster/plan"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/testdisk"
)

// copiedMetric counts the keys that a new node has copied. It leaves out the writes of clients.
const copiedMetric = "cartwheel_antientropy_repaired_keys_total"

// BenchmarkReplacement kills one of three nodes, and replaces it with an empty node.
func BenchmarkReplacement(b *testing.B) {
	var idleRate float64
	for _, kind := range []clients{noClients, lightClients, saturatingClients} {
		b.Run(kind.name, func(b *testing.B) {
			rate := measureReplacement(b, kind)

			if kind == noClients {
				idleRate = rate
			} else if idleRate > 0 {
				report("the copy had %.0f%% of its rate without clients", 100*rate/idleRate)
			}
		})
	}
}

// measureReplacement returns the keys that the new node copied per second.
func measureReplacement(b *testing.B, kind clients) float64 {
	c := copySavedCluster(b)
	fileRate := float64(c.keys) / c.timeFileCopy(b)
	c.start(b)

	n := c.nodes[2]
	dataBytes := storedBytes(b, n)

	var formerRate float64
	if kind == saturatingClients {
		formerRate = runLoad(b, c.clientLoad(b, kind.rate)).Rate
	}
	succeeded, finishClients := c.startClients(b, kind)

	n.Kill()
	check(b, os.RemoveAll(n.Dir))
	n.Start(b, "--replace", n.Name)

	samples := []progress{{}}
	isAdmitted := false
	outcome := c.watchRecovery(b, func(seconds float64) {
		sample := progress{seconds: seconds, requests: succeeded()}
		isAdmitted = isAdmitted || n.CheckReady() == nil
		if isAdmitted {
			sample.keys = n.Metric(b, copiedMetric)
		}
		samples = append(samples, sample)
	})

	written := procField(b, n, "io", "write_bytes")
	copied := samples[len(samples)-1].keys
	report("%v, with %.0f keys copied; n3 wrote %.2f times the size of all its data", outcome, copied, written/dataBytes)
	finishClients()

	if copied == 0 {
		if outcome.isComplete {
			b.Fatalf("%s did not count the copy", copiedMetric)
		}
		return 0
	}

	// The waits before and after the copy do not grow with the data, so the rates leave them out.
	total := min(copied, float64(c.keys))
	from := progressAt(samples, 0.05*total)
	to := progressAt(samples, 0.95*total)
	seconds := to.seconds - from.seconds

	keyRate := (to.keys - from.keys) / seconds
	report("from second %.1f to %.1f, n3 copied %.0f keys per second, or %.1f%% of the %.0f of a file copy",
		from.seconds, to.seconds, keyRate, 100*keyRate/fileRate, fileRate)

	if kind == saturatingClients {
		requestRate := (to.requests - from.requests) / seconds
		report("meanwhile, the clients kept %.0f%% of their former %.0f requests per second", 100*requestRate/formerRate, formerRate)

		// A large difference from the former rate shows that the warm-up was too short.
		if outcome.isComplete {
			laterRate := runLoad(b, c.clientLoad(b, kind.rate)).Rate
			report("that is %.0f%% of their %.0f requests per second afterwards", 100*requestRate/laterRate, laterRate)
		}
	}
	return keyRate
}

// progress holds the copied keys and the successful client requests at one time of a replacement.
type progress struct{ seconds, keys, requests float64 }

// progressAt interpolates the moment at which the copy reached a number of keys. That number must be
// above the first sample, and not above the last.
func progressAt(samples []progress, keys float64) progress {
	i := slices.IndexFunc(samples, func(p progress) bool { return p.keys >= keys })
	before, after := samples[i-1], samples[i]
	share := (keys - before.keys) / (after.keys - before.keys)

	return progress{
		seconds:  before.seconds + share*(after.seconds-before.seconds),
		keys:     keys,
		requests: before.requests + share*(after.requests-before.requests),
	}
}

// BenchmarkRestart kills one of three nodes, and starts it again at once.
func BenchmarkRestart(b *testing.B) {
	var idle recovery
	for _, kind := range []clients{noClients, lightClients} {
		b.Run(kind.name, func(b *testing.B) {
			c := copySavedCluster(b)
			c.start(b)
			_, finishClients := c.startClients(b, kind)

			c.nodes[2].Kill()
			c.nodes[2].Start(b)
			outcome := c.watchRecovery(b, func(float64) {})
			report("%v", outcome)
			finishClients()

			if kind == noClients {
				idle = outcome
			} else if idle.isComplete && outcome.isComplete {
				report("the recovery took %.2f times as long as without clients", outcome.seconds/idle.seconds)
			}
		})
	}
}

// BenchmarkJoin adds a fourth node to an idle cluster. It measures the CPU time of the former owners,
// and compares the predicted durations with the time until the membership change has finished.
func BenchmarkJoin(b *testing.B) {
	c := copySavedCluster(b)
	c.start(b)
	owners := slices.Clone(c.nodes)

	api, err := client.New(client.Config{Endpoints: []string{owners[0].HTTP}})
	check(b, err)
	defer api.Close()

	join, planned := c.stageNode(b, api)
	cpuBefore := sumMetric(b, owners, cpuMetric)
	check(b, api.ChangeMembers(b.Context(), join))

	var finishedAt, estimatedAt, estimate float64
	outcome := c.watchRecovery(b, func(seconds float64) {
		if finishedAt > 0 {
			return
		}
		change, err := api.Change(b.Context())
		check(b, err)

		isFirstEstimate := estimatedAt == 0 && change.Seconds != nil
		if isFirstEstimate {
			estimatedAt, estimate = seconds, *change.Seconds
		}
		if !change.Open {
			finishedAt = seconds
		}
	})

	report("%v", outcome)
	if !outcome.isComplete {
		return
	}

	awaitQuietDisk(b, owners) // The cleanup may have started compactions.
	cpu := sumMetric(b, owners, cpuMetric) - cpuBefore
	movedKeys := c.nodes[3].Metric(b, copiedMetric)
	report("the former owners used %.0f µs of CPU time for each of %.0f moved keys", 1e6*cpu/movedKeys, movedKeys)

	report("the plan predicted %.1f s, or %.2f times the real %.1f s", planned.Seconds, planned.Seconds/finishedAt, finishedAt)
	if estimatedAt == 0 {
		report("the status showed no remaining time")
		return
	}

	remaining := finishedAt - estimatedAt
	report("at second %.1f, the status predicted %.0f s more, or %.2f times the real %.1f s", estimatedAt, estimate, estimate/remaining, remaining)
}

// BenchmarkLeave adds a fourth node to an idle cluster, and then lets the third node leave, so that two
// nodes get back the partitions that they have just handed over. It measures the disk writes of the receivers.
func BenchmarkLeave(b *testing.B) {
	b.Run("at-once", func(b *testing.B) { measureLeave(b, false) })

	// The former owners first reclaim the space of those partitions.
	b.Run("later", func(b *testing.B) { measureLeave(b, true) })
}

func measureLeave(b *testing.B, waitsForReclaim bool) {
	c := copySavedCluster(b)
	c.start(b)
	leaver := c.nodes[2]
	keyBytes := storedBytes(b, leaver) / float64(c.keys)

	api, err := client.New(client.Config{Endpoints: []string{c.nodes[0].HTTP}})
	check(b, err)
	defer api.Close()

	join, _ := c.stageNode(b, api)
	finishJoin := measureCopy(b, c.nodes[3:], keyBytes)
	check(b, api.ChangeMembers(b.Context(), join))
	awaitVerdict(b, c.nodes)
	if waitsForReclaim {
		awaitQuietDisk(b, c.nodes)
	}
	finishJoin("join")

	receivers := []*e2e.Node{c.nodes[0], c.nodes[1], c.nodes[3]}
	finishLeave := measureCopy(b, receivers, keyBytes)
	check(b, api.ChangeMembers(b.Context(), client.MemberChange{Leave: []string{leaver.Name}}))
	awaitVerdict(b, receivers)
	awaitQuietDisk(b, receivers)
	finishLeave("leave")
}

// measureCopy returns a function that reports how much the receivers have written since this call,
// relative to the keys that they have copied.
func measureCopy(b *testing.B, receivers []*e2e.Node, keyBytes float64) (finish func(event string)) {
	sample := func(n *e2e.Node) (written, moved float64) {
		return procField(b, n, "io", "write_bytes"), n.Metric(b, copiedMetric) * keyBytes
	}

	writtenBefore := make([]float64, len(receivers))
	movedBefore := make([]float64, len(receivers))
	for i, n := range receivers {
		writtenBefore[i], movedBefore[i] = sample(n)
	}

	return func(event string) {
		var allWritten, allMoved float64
		for i, n := range receivers {
			written, moved := sample(n)
			written -= writtenBefore[i]
			moved -= movedBefore[i]
			report("in the %s, %s copied %.0f MB, and wrote %.0f MB", event, n.Name, moved/1e6, written/1e6)

			allWritten += written
			allMoved += moved
		}
		report("in the %s, the receivers wrote %.2f times the moved data", event, allWritten/allMoved)
	}
}

// stageNode starts a node that waits to join. It returns the change that adds the node, and its plan.
func (c *savedCluster) stageNode(b *testing.B, api *client.Client) (join client.MemberChange, planned plan.Plan) {
	n := c.newNode(b, len(c.nodes), c.newDataDir(b))
	c.nodes = append(c.nodes, n)
	c.setSpeed(b, testdisk.Standard)
	n.Start(b, "--staged", "--join", c.nodes[0].Peer)

	e2e.Eventually(b, e2e.ShortTimeout, n.Name+" waits to join", func() error {
		change, err := api.Change(b.Context())
		if err == nil && len(change.Waiting) == 0 {
			return errors.New("no node is waiting")
		}
		return err
	})

	join.Join = []string{n.Name}
	response, err := api.PlanChange(b.Context(), join)
	check(b, err)
	check(b, json.Unmarshal(response, &planned))
	return join, planned
}

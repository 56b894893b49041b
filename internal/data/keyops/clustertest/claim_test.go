package clustertest

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/data/claims"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/node"
)

// The law: for a day, a write with an id that has no time is recognized, or is applied because it is certainly new, or is refused.

const orderKey = "order-17"

var untimedIDs = map[string][]string{
	"an Idempotency-Key": {"Content-Type", "application/json", "Idempotency-Key", orderKey},
	"a random id":        unnumberedAttempt(1),
}

// The clients of 0.14.0 number the attempts of a random id. A client with a fast clock sends an id before its time.
func TestFirstAttemptWithoutAUsableTimeIsStored(t *testing.T) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, sentOnceCases(), "put", "increment") {
		for id, isTimed := range map[string]bool{"a random id": false, "a fast clock": true} {
			runOnFiveNodes(t, name+" with "+id, func(_ *testing.T, c *stagedCluster) {
				kind.before.wantSuccess(c.other)
				w := timedWrite{kind.write, unnumberedAttempt(1)}
				if isTimed {
					w = c.newTimedWrite(kind.write, false, 40*time.Second)
				}

				w.send(204, c.other, 1)
				kind.later(c, c.owners[0])
				c.restartAllOwners()
				w.send(204, c.forwarder, 2)

				time.Sleep(time.Minute) // The time in the id passes.
				w.send(204, c.owners[1], 3)
				c.wantValues(c.owners[2], w.path+"?r=all", kind.want)
			})
		}
	}
}

func TestStoredIDNeedsOnlyTheOwnersOfItsKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(5, func(cfg *node.Config) { cfg.Partitions = 16 }), "b", "k")
		env.AwaitSettled(nodes...)
		env.CutApart(nodes[:2], nodes[2:])

		for i := range 20 {
			nodes[i%2].Want(204, "PUT", "/v1"+plainKey, "1", unnumberedAttempt(i+1)...)
		}
	})
}

func TestIDsBeyondTheLimitAreRefused(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const limit = 5
		nodes := startInOrder(env, 4, `{}`, func(cfg *node.Config) { cfg.MaxStoredIDs = limit })
		c := &stagedCluster{Env: env, nodes: nodes, owners: nodes[:3]}
		increment := call{"POST", counterKey, "1"}
		increment.wantSuccess(nodes[0])
		env.AwaitMetadata(nodes)
		for id := range limit {
			timedWrite{increment, unnumberedAttempt(1 + id)}.send(204, nodes[id%4], 0)
			time.Sleep(time.Second) // All owners get the claim.
		}
		sendBurst(nodes[0], increment)

		wantFull := func() {
			for id, m := range nodes {
				refusal := m.Want(503, "POST", "/v1"+counterKey, "1", unnumberedAttempt(100+id)...)
				if !strings.Contains(refusal.Body, "limit of stored ids") {
					t.Errorf("the refusal is %v", refusal)
				}
				timedWrite{increment, unnumberedAttempt(1 + id)}.send(204, m, 0)
			}
			c.wantValues(nodes[0], counterKey+"?r=all", "306")
		}
		wantFull()
		c.restartAllOwners()
		wantFull()

		nodes[3].Want(204, "POST", "/v1"+counterKey, "1", firstAttempt(1)...)
	})
}

func TestExpiredIDsMakeRoom(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.TwoPartitions, func(cfg *node.Config) { cfg.MaxStoredIDs = 1 })
		nodes[0].Want(204, "PUT", v1Key, "1", unnumberedAttempt(1)...)
		nodes[0].Want(503, "PUT", v1Key, "2", unnumberedAttempt(2)...)

		nodes[0].Stop()
		time.Sleep(claims.Period + time.Hour)
		env.Restart(nodes, 0)
		time.Sleep(10 * time.Minute) // The expired id is reaped.
		nodes[0].Want(204, "PUT", v1Key, "2", unnumberedAttempt(2)...)
	})
}

// forEachUntimedWrite runs the test for each kind of write and of id, once the key has a value.
func forEachUntimedWrite(t *testing.T, test func(c *stagedCluster, kind sentOnceCase, w timedWrite)) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, sentOnceCases(), "put", "increment") {
		for id, headers := range longtest.SampleByName(t, untimedIDs, "an Idempotency-Key") {
			runOnFiveNodes(t, name+" with "+id, func(_ *testing.T, c *stagedCluster) {
				kind.before.wantSuccess(c.other)
				test(c, kind, timedWrite{kind.write, headers})
			})
		}
	}
}

// buryWrite makes the key forget the write. A plain key remembers 64 writes without a number, apart from its first attempts.
func (c *stagedCluster) buryWrite(kind sentOnceCase) {
	if kind.write.method != "POST" {
		for i := range 70 {
			c.owners[0].Want(204, "PUT", "/v1"+kind.write.path, "2", unnumberedAttempt(2000+i)...)
		}
	}
	kind.later(c, c.owners[0])
}

func TestReplayOnABusyKeyIsRecognizedAfterARestart(t *testing.T) {
	forEachUntimedWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		w.send(204, c.other, 0)
		c.buryWrite(kind)
		c.restartAllOwners()

		for attempt, at := range []*nodetest.Node{c.owners[1], c.forwarder} {
			w.send(204, at, 2*attempt)
		}
		c.wantValues(c.owners[2], w.path+"?r=all", kind.want)
	})
}

func TestUntimedIDNeedsAMajorityToStoreIt(t *testing.T) {
	forEachUntimedWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		before, _ := c.read(c.owners[0], w.path+"?r=all")
		c.CutApart([]*nodetest.Node{c.owners[0], c.other}, []*nodetest.Node{c.owners[1], c.owners[2], c.forwarder})

		w.send(503, c.owners[0], 0)
		w.send(503, c.other, 0)
		c.wantAfterRepair(w.path, before)

		// Those attempts have withdrawn their claims, so a retry needs no proof.
		sendBurst(c.owners[0], kind.before)
		c.restartAllOwners()
		w.send(204, c.other, 0)
	})
}

// The claim is stored, but the write misses its quorum, and nobody records its outcome.
func TestUnacknowledgedWriteIsNotAppliedAgain(t *testing.T) {
	forEachUntimedWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		c.separate(c.nodes[:2], c.nodes[2:]...)
		c.owners[0].Want(503, w.method, "/v1"+w.path+"?w=all&timeout=2000", w.body, w.headers...)
		c.wantAfterRepair(w.path, kind.shown)

		c.buryWrite(kind)
		c.restartAllOwners()

		for range 105 { // A refused attempt must not withdraw the first claim, and the claims reach their limit.
			w.send(409, c.forwarder, 0)
		}
		c.wantValues(c.owners[2], w.path+"?r=all", kind.want)
	})
}

func TestReplayIsNotBlamedForTheConditionThatItsFirstAttemptHasBroken(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "If-None-Match", func(_ *testing.T, c *stagedCluster) {
		create := func(status int) {
			c.other.WriteIdempotent(status, "PUT", plainKey, "1", orderKey, "If-None-Match", "*")
		}
		create(204)
		c.buryWrite(sentOnceCases()["put"])
		c.restartAllOwners()
		create(204)
		c.wantValues(c.other, plainKey, "3")
	})
}

func TestReplayDoesNotOverwriteALinearizableKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/types/consistent/buckets/b/keys/k"
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		call{"PUT", path, "0"}.wantSuccess(nodes[0])
		w := timedWrite{call{"PUT", path, "1"}, unnumberedAttempt(1)}

		w.send(204, nodes[0], 0)
		w.send(204, nodes[1], 0)
		for i := range 130 {
			nodes[0].Want(204, "PUT", "/v1"+path, "3", numberedAttempt(1000+i, 1)...)
		}

		w.send(409, nodes[2], 0)
		nodes[1].AwaitText("/v1"+path, "3")
	})
}

func TestIDNamesANewWriteAfterItsPeriod(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := &stagedCluster{Env: env, nodes: env.StartCluster(1, nodetest.TwoPartitions)}
		call{"POST", counterKey, "1"}.wantSuccess(c.nodes[0])
		replayed := timedWrite{call{"POST", counterKey, "1000"}, unnumberedAttempt(1)}
		expired := timedWrite{replayed.call, unnumberedAttempt(2)}
		replayed.send(204, c.nodes[0], 0)
		expired.send(204, c.nodes[0], 0)
		sendBurst(c.nodes[0], call{"POST", counterKey, "1"})

		restartAfter := func(pause time.Duration) {
			c.nodes[0].Stop()
			time.Sleep(pause)
			c.Restart(c.nodes, 0)
			c.AwaitSettled(c.nodes...)
		}
		restartAfter(claims.Period - 10*time.Minute)
		replayed.send(204, c.nodes[0], 0)
		c.wantValues(c.nodes[0], counterKey, "2301")

		restartAfter(11 * time.Minute)
		expired.send(204, c.nodes[0], 0)
		c.wantValues(c.nodes[0], counterKey, "3301")
	})
}

// A claim runs beside the read that the write makes anyway. An update has no such read.
func TestClaimCostsNoRoundTripBesideARead(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const roundTrip = 40 * time.Millisecond
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		call{"POST", counterKey, "1"}.wantSuccess(nodes[0])
		call{"PUT", plainKey, "0"}.wantSuccess(nodes[0])
		for _, a := range nodes {
			for _, b := range nodes {
				env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: roundTrip / 2})
			}
		}
		for range 30 { // The nodes learn the distance.
			call{"PUT", plainKey, "0"}.wantSuccess(nodes[0])
			time.Sleep(time.Second)
		}

		roundTrips := func(write call, headers ...string) time.Duration {
			call{"PUT", plainKey, "0"}.wantSuccess(nodes[0])
			time.Sleep(time.Second)

			start := time.Now()
			timedWrite{write, headers}.send(204, nodes[0], 0)
			return time.Since(start) / roundTrip
		}
		for write, extra := range map[call]time.Duration{{"PUT", plainKey, "1"}: 0, {"DELETE", plainKey, ""}: 0, {"POST", counterKey, "1"}: 1} {
			without := roundTrips(write, nodetest.AsJSON...)
			if with := roundTrips(write, untimedIDs["an Idempotency-Key"]...); with > without+extra {
				t.Errorf("%v takes %d round trips with a key, and %d without", write, with, without)
			}
		}
	})
}

func TestClaimsAreInvisible(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		for i := range 20 {
			m.Want(204, "PUT", "/v1"+plainKey, "1", unnumberedAttempt(i+1)...)
		}

		backup := m.BackupJob()
		nodetest.Must(t, backup.BackupStream(t.Context(), io.Discard))
		if objects := backup.Progress().Counts[backupjob.Objects]; objects != 1 {
			t.Errorf("the backup has %d objects, want 1", objects)
		}

		m.Want(404, "GET", "/v1/types/%2Fids/buckets/v1/keys", "")
		m.SetType(400, "%2Fids", `{}`)
		if types := m.Want(200, "GET", "/v1/types", "").Body; strings.Contains(types, "ids") {
			t.Errorf("the types are %s", types)
		}
	})
}

// Otherwise, the claims of such attempts would add up until the id is refused.
func TestRejectedAttemptsLeaveNoClaims(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		call{"POST", counterKey, "1"}.wantSuccess(nodes[0])
		for _, a := range nodes {
			for _, b := range nodes {
				env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: time.Millisecond})
			}
		}

		for i := range 130 {
			timedWrite{call{"POST", counterKey, "x"}, unnumberedAttempt(1)}.send(400, nodes[i%3], 0)
		}
		timedWrite{call{"POST", counterKey, "1"}, unnumberedAttempt(1)}.send(204, nodes[0], 0)
	})
}

// pausedReader ends after a pause.
type pausedReader time.Duration

func (p pausedReader) Read([]byte) (int, error) {
	time.Sleep(time.Duration(p))
	return 0, io.EOF
}

// putChunked sends a body of unknown length with the id orderKey, and returns the status.
func putChunked(m *nodetest.Node, path string, body ...io.Reader) int {
	t := m.Env.T
	req, err := http.NewRequest("PUT", "http://"+m.Self().HTTP+path, io.MultiReader(body...))
	nodetest.Must(t, err)
	req.Header = http.Header{"Content-Type": {"text/plain"}, "Idempotency-Key": {orderKey}}

	resp, err := m.Env.HTTP.Do(req)
	nodetest.Must(t, err)
	nodetest.Must(t, resp.Body.Close())
	return resp.StatusCode
}

func TestRetryDoesNotStoreTheRestOfARejectedBody(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.SetProps(204, "b", `{"max_value_bytes":2048}`)

		var first sync.WaitGroup
		first.Go(func() { putChunked(m, v1Key, strings.NewReader("first"), pausedReader(2*time.Second)) })
		time.Sleep(time.Second)
		if status := putChunked(m, v1Key, strings.NewReader(strings.Repeat("x", 2049)+"rest")); status != 413 {
			t.Errorf("a value above the limit has got the status %d", status)
		}

		first.Wait()
		m.AwaitText(v1Key, "first")
	})
}

// Only the stored id knows the write, so the first run of the retry reads the body.
func TestUploadOfARetryDoesNotUseUpItsTimeout(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "a slow upload", func(t *testing.T, c *stagedCluster) {
		upload := func() {
			if status := putChunked(c.other, "/v1"+plainKey+"?timeout=1000", strings.NewReader("1"), pausedReader(2*time.Second)); status != 204 {
				t.Errorf("the upload has got the status %d", status)
			}
		}

		upload()
		c.buryWrite(sentOnceCases()["put"])
		c.restartAllOwners()
		upload()
		c.wantValues(c.other, plainKey, "3")
	})
}

func TestEmptyRequestIDIsRejected(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.Want(400, "PUT", v1Key, "1", "Content-Type", "text/plain", "X-Cartwheel-Request-Id", "")
	})
}

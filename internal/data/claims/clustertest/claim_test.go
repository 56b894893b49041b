// Package clustertest tests the retries of writes with stored ids on complete nodes, in simulated time.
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
	"cartwheel/internal/testkit/staged"
	"cartwheel/internal/tools/backupjob"
	"cartwheel/node"
)

// The law: for a day, a write with an id that has no time is recognized, or is applied because it is certainly new, or is refused.

const orderKey = "order-17"

var untimedIDs = map[string][]string{
	"an Idempotency-Key": {"Content-Type", "application/json", "Idempotency-Key", orderKey},
	"a random id":        staged.UnnumberedAttempt(1),
}

// The clients of 0.14.0 number the attempts of a random id. A client with a fast clock sends an id before its time.
func TestFirstAttemptWithoutAUsableTimeIsStored(t *testing.T) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, staged.Cases(), "put", "increment") {
		for id, isTimed := range map[string]bool{"a random id": false, "a fast clock": true} {
			staged.Run(t, name+" with "+id, func(_ *testing.T, c *staged.Cluster) {
				kind.Before.WantSuccess(c.Other)
				w := staged.TimedWrite{Call: kind.Write, Headers: staged.UnnumberedAttempt(1)}
				if isTimed {
					w = c.NewTimedWrite(kind.Write, false, 40*time.Second)
				}

				w.Send(204, c.Other, 1)
				kind.Later(c, c.Owners[0])
				c.RestartAllOwners()
				w.Send(204, c.Forwarder, 2)

				time.Sleep(time.Minute) // The time in the id passes.
				w.Send(204, c.Owners[1], 3)
				c.WantValues(c.Owners[2], w.Path+"?r=all", kind.Want)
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
			nodes[i%2].Want(204, "PUT", "/v1"+staged.PlainKey, "1", staged.UnnumberedAttempt(i+1)...)
		}
	})
}

func TestIDsBeyondTheLimitAreRefused(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const limit = 5
		nodes := staged.StartInOrder(env, 4, `{}`, func(cfg *node.Config) { cfg.MaxStoredIDs = limit })
		c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes[:3]}
		increment := staged.NewCall("POST", staged.CounterKey, "1")
		increment.WantSuccess(nodes[0])
		env.AwaitMetadata(nodes)
		for id := range limit {
			staged.TimedWrite{Call: increment, Headers: staged.UnnumberedAttempt(1 + id)}.Send(204, nodes[id%4], 0)
			time.Sleep(time.Second) // All owners get the claim.
		}
		staged.SendBurst(nodes[0], increment)

		wantFull := func() {
			for id, m := range nodes {
				refusal := m.Want(503, "POST", "/v1"+staged.CounterKey, "1", staged.UnnumberedAttempt(100+id)...)
				if !strings.Contains(refusal.Body, "limit of stored ids") {
					t.Errorf("the refusal is %v", refusal)
				}
				staged.TimedWrite{Call: increment, Headers: staged.UnnumberedAttempt(1 + id)}.Send(204, m, 0)
			}
			c.WantValues(nodes[0], staged.CounterKey+"?r=all", "306")
		}
		wantFull()
		c.RestartAllOwners()
		wantFull()

		nodes[3].Want(204, "POST", "/v1"+staged.CounterKey, "1", staged.FirstAttempt(1)...)
	})
}

func TestExpiredIDsMakeRoom(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.TwoPartitions, func(cfg *node.Config) { cfg.MaxStoredIDs = 1 })
		nodes[0].Want(204, "PUT", staged.V1Key, "1", staged.UnnumberedAttempt(1)...)
		nodes[0].Want(503, "PUT", staged.V1Key, "2", staged.UnnumberedAttempt(2)...)

		nodes[0].Stop()
		time.Sleep(claims.Period + time.Hour)
		env.Restart(nodes, 0)
		time.Sleep(10 * time.Minute) // The expired id is reaped.
		nodes[0].Want(204, "PUT", staged.V1Key, "2", staged.UnnumberedAttempt(2)...)
	})
}

// forEachUntimedWrite runs the test for each kind of write and of id, once the key has a value.
func forEachUntimedWrite(t *testing.T, test func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite)) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, staged.Cases(), "put", "increment") {
		for id, headers := range longtest.SampleByName(t, untimedIDs, "an Idempotency-Key") {
			staged.Run(t, name+" with "+id, func(_ *testing.T, c *staged.Cluster) {
				kind.Before.WantSuccess(c.Other)
				test(c, kind, staged.TimedWrite{Call: kind.Write, Headers: headers})
			})
		}
	}
}

// buryWrite makes the key forget the write. A plain key remembers 64 writes without a number, apart from its first attempts.
func buryWrite(c *staged.Cluster, kind staged.Case) {
	if kind.Write.Method != "POST" {
		for i := range 70 {
			c.Owners[0].Want(204, "PUT", "/v1"+kind.Write.Path, "2", staged.UnnumberedAttempt(2000+i)...)
		}
	}
	kind.Later(c, c.Owners[0])
}

func TestReplayOnABusyKeyIsRecognizedAfterARestart(t *testing.T) {
	forEachUntimedWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		w.Send(204, c.Other, 0)
		buryWrite(c, kind)
		c.RestartAllOwners()

		for attempt, at := range []*nodetest.Node{c.Owners[1], c.Forwarder} {
			w.Send(204, at, 2*attempt)
		}
		c.WantValues(c.Owners[2], w.Path+"?r=all", kind.Want)
	})
}

func TestUntimedIDNeedsAMajorityToStoreIt(t *testing.T) {
	forEachUntimedWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		before, _ := c.Read(c.Owners[0], w.Path+"?r=all")
		c.CutApart([]*nodetest.Node{c.Owners[0], c.Other}, []*nodetest.Node{c.Owners[1], c.Owners[2], c.Forwarder})

		w.Send(503, c.Owners[0], 0)
		w.Send(503, c.Other, 0)
		c.WantAfterRepair(w.Path, before)

		// Those attempts have withdrawn their claims, so a retry needs no proof.
		staged.SendBurst(c.Owners[0], kind.Before)
		c.RestartAllOwners()
		w.Send(204, c.Other, 0)
	})
}

// The claim is stored, but the write misses its quorum, and nobody records its outcome.
func TestUnacknowledgedWriteIsNotAppliedAgain(t *testing.T) {
	forEachUntimedWrite(t, func(c *staged.Cluster, kind staged.Case, w staged.TimedWrite) {
		c.Separate(c.Nodes[:2], c.Nodes[2:]...)
		c.Owners[0].Want(503, w.Method, "/v1"+w.Path+"?w=all&timeout=2000", w.Body, w.Headers...)
		c.WantAfterRepair(w.Path, kind.Shown)

		buryWrite(c, kind)
		c.RestartAllOwners()

		for range 105 { // A refused attempt must not withdraw the first claim, and the claims reach their limit.
			w.Send(409, c.Forwarder, 0)
		}
		c.WantValues(c.Owners[2], w.Path+"?r=all", kind.Want)
	})
}

func TestReplayIsNotBlamedForTheConditionThatItsFirstAttemptHasBroken(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "If-None-Match", func(_ *testing.T, c *staged.Cluster) {
		create := func(status int) {
			c.Other.WriteIdempotent(status, "PUT", staged.PlainKey, "1", orderKey, "If-None-Match", "*")
		}
		create(204)
		buryWrite(c, staged.Cases()["put"])
		c.RestartAllOwners()
		create(204)
		c.WantValues(c.Other, staged.PlainKey, "3")
	})
}

func TestReplayDoesNotOverwriteALinearizableKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/types/consistent/buckets/b/keys/k"
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		staged.NewCall("PUT", path, "0").WantSuccess(nodes[0])
		w := staged.TimedWrite{Call: staged.NewCall("PUT", path, "1"), Headers: staged.UnnumberedAttempt(1)}

		w.Send(204, nodes[0], 0)
		w.Send(204, nodes[1], 0)
		for i := range 130 {
			nodes[0].Want(204, "PUT", "/v1"+path, "3", staged.NumberedAttempt(1000+i, 1)...)
		}

		w.Send(409, nodes[2], 0)
		nodes[1].AwaitText("/v1"+path, "3")
	})
}

func TestIDNamesANewWriteAfterItsPeriod(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := &staged.Cluster{Env: env, Nodes: env.StartCluster(1, nodetest.TwoPartitions)}
		staged.NewCall("POST", staged.CounterKey, "1").WantSuccess(c.Nodes[0])
		replayed := staged.TimedWrite{Call: staged.NewCall("POST", staged.CounterKey, "1000"), Headers: staged.UnnumberedAttempt(1)}
		expired := staged.TimedWrite{Call: replayed.Call, Headers: staged.UnnumberedAttempt(2)}
		replayed.Send(204, c.Nodes[0], 0)
		expired.Send(204, c.Nodes[0], 0)
		staged.SendBurst(c.Nodes[0], staged.NewCall("POST", staged.CounterKey, "1"))

		restartAfter := func(pause time.Duration) {
			c.Nodes[0].Stop()
			time.Sleep(pause)
			c.Restart(c.Nodes, 0)
			c.AwaitSettled(c.Nodes...)
		}
		restartAfter(claims.Period - 10*time.Minute)
		replayed.Send(204, c.Nodes[0], 0)
		c.WantValues(c.Nodes[0], staged.CounterKey, "2301")

		restartAfter(11 * time.Minute)
		expired.Send(204, c.Nodes[0], 0)
		c.WantValues(c.Nodes[0], staged.CounterKey, "3301")
	})
}

// A claim runs beside the read that the write makes anyway. An update has no such read.
func TestClaimCostsNoRoundTripBesideARead(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const roundTrip = 40 * time.Millisecond
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		staged.NewCall("POST", staged.CounterKey, "1").WantSuccess(nodes[0])
		staged.NewCall("PUT", staged.PlainKey, "0").WantSuccess(nodes[0])
		for _, a := range nodes {
			for _, b := range nodes {
				env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: roundTrip / 2})
			}
		}
		for range 30 { // The nodes learn the distance.
			staged.NewCall("PUT", staged.PlainKey, "0").WantSuccess(nodes[0])
			time.Sleep(time.Second)
		}

		roundTrips := func(write staged.Call, headers ...string) time.Duration {
			staged.NewCall("PUT", staged.PlainKey, "0").WantSuccess(nodes[0])
			time.Sleep(time.Second)

			start := time.Now()
			staged.TimedWrite{Call: write, Headers: headers}.Send(204, nodes[0], 0)
			return time.Since(start) / roundTrip
		}
		for write, extra := range map[staged.Call]time.Duration{staged.NewCall("PUT", staged.PlainKey, "1"): 0, staged.NewCall("DELETE", staged.PlainKey, ""): 0, staged.NewCall("POST", staged.CounterKey, "1"): 1} {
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
			m.Want(204, "PUT", "/v1"+staged.PlainKey, "1", staged.UnnumberedAttempt(i+1)...)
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
		staged.NewCall("POST", staged.CounterKey, "1").WantSuccess(nodes[0])
		for _, a := range nodes {
			for _, b := range nodes {
				env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: time.Millisecond})
			}
		}

		for i := range 130 {
			staged.TimedWrite{Call: staged.NewCall("POST", staged.CounterKey, "x"), Headers: staged.UnnumberedAttempt(1)}.Send(400, nodes[i%3], 0)
		}
		staged.TimedWrite{Call: staged.NewCall("POST", staged.CounterKey, "1"), Headers: staged.UnnumberedAttempt(1)}.Send(204, nodes[0], 0)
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
		first.Go(func() { putChunked(m, staged.V1Key, strings.NewReader("first"), pausedReader(2*time.Second)) })
		time.Sleep(time.Second)
		if status := putChunked(m, staged.V1Key, strings.NewReader(strings.Repeat("x", 2049)+"rest")); status != 413 {
			t.Errorf("a value above the limit has got the status %d", status)
		}

		first.Wait()
		m.AwaitText(staged.V1Key, "first")
	})
}

// Only the stored id knows the write, so the first run of the retry reads the body.
func TestUploadOfARetryDoesNotUseUpItsTimeout(t *testing.T) {
	longtest.Heavy(t)
	staged.Run(t, "a slow upload", func(t *testing.T, c *staged.Cluster) {
		upload := func() {
			if status := putChunked(c.Other, "/v1"+staged.PlainKey+"?timeout=1000", strings.NewReader("1"), pausedReader(2*time.Second)); status != 204 {
				t.Errorf("the upload has got the status %d", status)
			}
		}

		upload()
		buryWrite(c, staged.Cases()["put"])
		c.RestartAllOwners()
		upload()
		c.WantValues(c.Other, staged.PlainKey, "3")
	})
}

func TestEmptyRequestIDIsRejected(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.Want(400, "PUT", staged.V1Key, "1", "Content-Type", "text/plain", "X-Cartwheel-Request-Id", "")
	})
}

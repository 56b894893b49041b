package clustertest

import (
	"errors"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// TestLinearizableKeysOverHTTP starts with the first example of the manual, on a cluster without any bucket type.
func TestLinearizableKeysOverHTTP(t *testing.T) {
	const (
		bucket = "/types/consistent/buckets/jobs"
		key    = bucket + "/keys/nightly?consistency=linearizable"
		form   = "application/x-www-form-urlencoded" // what curl -d sends
	)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		noValue := nodes[0].Want(http.StatusNotFound, "GET", key, "").Header.Get("X-Riak-Vclock")

		acquire := []string{"Content-Type", form, "If-None-Match", "*", "X-Cartwheel-Expires", "+30s", "Idempotency-Key", "7b1f"}
		first := nodes[0].Want(http.StatusNoContent, "PUT", key, "anna", acquire...)
		nodetest.WantContains(t, first, " consistency=linearizable rounds=2 expires=")
		time.Sleep(time.Second) // The time is simulated.
		retry := nodes[1].Want(http.StatusNoContent, "PUT", key, "anna", acquire...)
		if got := nodes[2].Want(http.StatusOK, "GET", key, ""); got.Body != "anna" || retry.Header.Get("ETag") != first.Header.Get("ETag") {
			t.Errorf("the write got %v, its retry %v, and a read %v", first, retry, got)
		} else {
			nodetest.WantContains(t, retry, " expires="+got.Header.Get("X-Cartwheel-Expires"))
		}
		nodes[2].Want(http.StatusPreconditionFailed, "PUT", key, "ben", "Content-Type", form, "X-Riak-Vclock", noValue)
		renewed := nodes[1].Want(http.StatusNoContent, "PUT", key, "anna", "Content-Type", form, "If-Match", first.Header.Get("ETag"))
		version := renewed.Header.Get("X-Cartwheel-Version")
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster/explain?type=consistent&bucket=jobs&key=nightly", ""), `"version":"`+version+`"`)
		nodes[2].Want(http.StatusPreconditionFailed, "DELETE", key, "", "If-Match", first.Header.Get("ETag"))
		nodes[2].Want(http.StatusNoContent, "DELETE", key, "", "If-Match", version)

		var racers sync.WaitGroup
		var winners atomic.Int32
		for i := range 9 {
			racers.Go(func() {
				resp, err := nodes[i%3].Request("PUT", key, strconv.Itoa(i), "Content-Type", form, "X-Riak-Vclock", noValue)
				if resp.Status == http.StatusNoContent {
					winners.Add(1)
				} else if resp.Status != http.StatusPreconditionFailed {
					t.Errorf("a racing create got %v, %v", resp, err)
				}
			})
		}
		racers.Wait()
		if winners.Load() != 1 {
			t.Errorf("%d racing creates succeeded, want 1", winners.Load())
		}

		k, options := ring.Key{Type: "consistent", Bucket: "jobs", Key: "nightly"}, quorum.Options{N: 3, R: 1, W: 1, Timeout: time.Second}
		_, getErr := nodes[0].Coordinator().Get(t.Context(), quorum.GetRequest{Key: k, Options: options})
		_, putErr := nodes[0].Coordinator().Put(t.Context(), quorum.PutRequest{Key: k, Options: options})
		_, deleteErr := nodes[0].Coordinator().Delete(t.Context(), quorum.DeleteRequest{Key: k, HasContext: true, Options: options})
		for _, err := range []error{getErr, putErr, deleteErr} {
			if refused, ok := errors.AsType[*quorum.RefusedError](err); !ok || refused.Reason != quorum.Failed {
				t.Errorf("the quorum coordinator returned %v for a linearizable key", err)
			}
		}

		time.Sleep(time.Second)
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "DELETE", bucket+"?confirm=jobs", ""), `"dropped":1,"kept":0,"done":true`)
		nodes[2].Want(http.StatusNotFound, "GET", key, "")

		nodes[1].Stop()
		nodes[2].Stop()
		failed := nodes[0].Want(http.StatusServiceUnavailable, "PUT", key+"&timeout=2000", "x", "Content-Type", form)
		nodetest.WantContains(t, failed, "Because: ")
		if failed.Header.Get("X-Cartwheel-Outcome") == "" {
			t.Errorf("a write without a majority has no outcome: %v", failed)
		}
		nodes[0].Want(http.StatusServiceUnavailable, "GET", key+"&timeout=2000", "")
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster/explain?type=consistent&bucket=jobs&key=nightly&r=1&pr=0", ""), `"read":{"ok":false`)
	})
}

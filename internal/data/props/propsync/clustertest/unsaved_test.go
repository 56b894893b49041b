package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

func TestNodeWritesWithPropertiesThatItCannotSave(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		faulty, healthy := nodes[0], nodes[1]
		healthy.SetProps(204, "b", `{"ttl":10,"allow_mult":false,"n_val":1}`)

		repair := faulty.FailSyncs("*props*")
		defer repair()
		healthy.SetProps(503, "b", `{"ttl":0}`) // The change is saved, but the faulty node can write alone.
		healthy.SetProps(503, "b", `{"allow_mult":true,"n_val":3}`)
		if faulty.Props.Digest() == healthy.Props.Digest() {
			t.Fatal("the node announces properties that it cannot have saved")
		}

		faulty.Want(204, "PUT", "/buckets/b/keys/k", "one", nodetest.AsText...)
		faulty.Want(204, "PUT", "/buckets/b/keys/k", "two", nodetest.AsText...)
		time.Sleep(15 * time.Second)
		healthy.Want(300, "GET", "/buckets/b/keys/k?r=all", "")
		faulty.Want(300, "GET", "/buckets/b/keys/k?r=3", "")
	})
}

package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// changeRing starts a membership change through the first node, and waits until the nodes are the only members.
func changeRing(env *nodetest.Env, body string, nodes ...*nodetest.Node) {
	env.T.Helper()
	nodes[0].PostChange(202, body)
	env.AwaitSettled(nodes...)
}

func countReplicas(nodes []*nodetest.Node, key string) (count int) {
	for _, m := range nodes {
		if !m.LocalObject(key).Missing() {
			count++
		}
	}
	return count
}

func TestBucketsDuringChangesOfN(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5, nodetest.TwoPartitions)
		n1 := nodes[0]
		n1.SetProps(204, "four", `{"n_val":4}`)
		n1.SetProps(204, "numeric", `{"n_val":3,"r":2,"w":2}`)
		n1.Put("k", "v")
		for _, bucket := range []string{"/buckets/four", "/buckets/numeric", "/types/consistent/buckets/c"} {
			n1.Want(204, "PUT", bucket+"/keys/k", "v", nodetest.AsText...)
		}
		wantN := func(bucket string, n int) {
			t.Helper()
			nodetest.WantContains(t, n1.Want(200, "GET", bucket+"/keys/k", ""), fmt.Sprintf(" n=%d ", n))
			nodetest.WantContains(t, n1.Want(200, "GET", bucket+"/props", ""), fmt.Sprintf(`"n_val":%d,`, n))
		}

		plan := n1.PostChange(200, `{"n":5,"plan":true}`)
		nodetest.WantContains(t, plan, `numeric\" will no longer have R+W`)
		nodetest.WantContains(t, plan, `numeric\" has n_val=3, and will have N=5`)
		changeRing(env, `{"n":5}`, nodes...)
		if got := countReplicas(nodes, "k"); got != 5 {
			t.Errorf("the key has %d replicas", got)
		}
		wantN("/types/consistent/buckets/c", 5)
		n1.SetProps(204, "b", `{"n_val":5,"w":4}`) // A program sends back the n_val that it has read.
		nodetest.WantContains(t, n1.SetProps(409, "numeric", `{"n_val":3}`), "has no effect")
		n1.SetProps(204, "three", `{"n_val":3}`)
		n1.SetType(204, "unique", `{"n_val":3,"consistent":true}`)
		for i, m := range nodes[:2] { // One of the two nodes has to pass the change on.
			m.SetType(204, fmt.Sprint("sets", i), `{"n_val":3,"datatype":"set"}`)
		}
		n1.Want(204, "PUT", "/buckets/three/keys/k", "v", nodetest.AsText...)
		n1.Want(204, "PUT", "/types/unique/buckets/c/keys/k", "v", nodetest.AsText...)

		nodetest.WantContains(t, n1.PostChange(409, `{"n":2}`), "has w=4, which N=2 cannot satisfy")
		n1.SetProps(204, "b", `{"w":"quorum"}`)
		n1.Want(204, "POST", "/cluster/change/pause", "")
		n1.PostChange(202, `{"n":2}`)
		n1.AwaitText("/cluster/change", `"replication":{"n":2}`)
		n1.SetProps(409, "b", `{"w":4}`)
		n1.Want(204, "POST", "/cluster/change/cancel", "")
		n1.Want(204, "POST", "/cluster/change/resume", "")
		env.AwaitSettled(nodes...)
		wantN("/buckets/b", 5)

		changeRing(env, `{"n":2}`, nodes...)
		env.Await("the cleanup", func() bool { return countReplicas(nodes, "k") == 2 })
		for bucket, n := range map[string]int{
			"/buckets/b": 2, "/buckets/numeric": 2, "/types/consistent/buckets/c": 2, "/buckets/four": 4, "/buckets/three": 3, "/types/unique/buckets/c": 3,
		} {
			wantN(bucket, n)
		}
		env.AwaitInSync(nodes)
	})
}

func TestNewZoneWaitsForAllItsMembers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].Put("k", "v")
		nodetest.WantContains(t, nodes[0].PostChange(400, `{"n_per_zone":3}`), "has no zone")
		changeRing(env, `{"n_per_zone":3,"zone":{"n1":"east","n2":"east","n3":"east"}}`, nodes...)
		nodes[0].AwaitText("/cluster/routes", `"local_quorums":true`)
		for i := 4; i <= 6; i++ {
			nodes = append(nodes, env.StartJoiner(fmt.Sprint("n", i), i, func(c *node.Config) { c.Zone = "west" }))
		}
		nodes[0].AwaitText("/cluster/change", `"n4"`, `"n5"`, `"n6"`)
		nodetest.WantContains(t, nodes[0].PostChange(409, `{"join":["n4","n5"]}`), "only 2 members")
		nodes[0].Want(204, "POST", "/cluster/change/pause", "")
		nodes[0].PostChange(202, `{"join":["n4","n5","n6"]}`)
		nodes[5].AwaitText("/cluster/change", "copying")
		nodes[5].Stop()
		nodes[0].Want(204, "POST", "/cluster/change/resume", "")
		time.Sleep(3 * time.Minute) // A change drops any other joiner in this time.
		nodes[3].Want(503, "GET", "/buckets/b/keys/k", "")
		nodetest.WantContains(t, nodes[0].PostChange(409, `{"remove":["n6"]}`), "only 2 members")
		nodes[0].Put("later", "v")
		env.Restart(nodes, 5)
		env.AwaitSettled(nodes...)
		if got := countReplicas(nodes, "k"); got != 6 {
			t.Errorf("the key has %d replicas", got)
		}
		changeRing(env, `{"leave":["n1","n2","n3"]}`, nodes[3:]...)
		nodetest.WantContains(t, nodes[3].Want(200, "GET", "/buckets/b/keys/later", ""), "scope=local")
	})
}

// A write with a quorum of four may be on only one node of a zone, so the change has to copy although no owner changes.
func TestQuorumsBecomeLocalOnlyAfterACopy(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"}, func(c *node.Config) { c.N = 6 })
		nodetest.WantContains(t, nodes[0].Want(204, "PUT", "/buckets/b/keys/x?consistency=eventual", "v", nodetest.AsText...), " n=3 ")
		nodetest.WantContains(t, nodes[0].SetProps(204, "thin", `{"n_val":3,"w":"local_quorum"}`), "--n-per-zone")
		nodes[0].Want(204, "DELETE", "/buckets/thin/props", "") // The owners of this bucket would change.
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)
		env.StoreObject(ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}, nodetest.NewObject(1, 1, false), nodes[:4]...)
		nodes[0].PostChange(202, `{"n_per_zone":3}`)
		time.Sleep(20 * time.Second) // The change must not get past its first stage.
		nodetest.WantContains(t, nodes[0].Want(200, "GET", "/cluster/change", ""), `"stage":"copying"`)
		nodetest.PauseRepair(nodes, false)
		env.AwaitSettled(nodes...)
		if got := countReplicas(nodes, "k"); got != 6 {
			t.Errorf("the key has %d replicas", got)
		}
	})
}

func TestWriteToEveryZoneReadsEveryZone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		changeRing(env, `{"n_per_zone":3}`, nodes...)
		east, west := nodes[0], nodes[3]
		nodetest.PauseRepair(nodes, true)
		env.CutApart(nodes[:3], nodes[3:])
		path := func(key, level string) string { return "/v1/buckets/c/keys/" + key + level + "?w=" + level }
		levels := []string{"each_quorum", "all"}
		for _, level := range levels {
			for _, key := range []string{"created", "deleted", "retried"} {
				east.WriteIdempotent(204, "PUT", "/v1/buckets/c/keys/"+key+level, "first", "id")
			}
			east.Want(204, "PUT", "/v1/buckets/c/keys/retried"+level, "second", nodetest.AsText...)
			east.WriteIdempotent(503, "PUT", path("retried", level)+"&r=2", "first", "id")
		}
		time.Sleep(10 * time.Second) // The requests to the other zone must not arrive when the network heals.
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		for _, level := range levels {
			west.Want(412, "PUT", strings.TrimPrefix(path("created", level), "/v1"), "v", "Content-Type", "text/plain", "If-None-Match", "*")
			west.Want(204, "DELETE", path("deleted", level), "")
			east.Want(404, "GET", "/buckets/c/keys/deleted"+level, "")
			west.WriteIdempotent(204, "PUT", path("retried", level), "first", "id")
			nodetest.WantContains(t, west.Want(200, "GET", "/buckets/c/keys/retried"+level, ""), "second")
		}
	})
}

// Only the cleanup after the change frees space, so the change must not wait until the full member accepts its hints.
func TestNIsLoweredWhileAMemberIsFull(t *testing.T) {
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, nodetest.TwoPartitions, disks.Attach(t, 1<<30)), "b", "k")
		next := nodes[0].View().Ring.Document()
		next.Replication.N = 1
		r, err := ring.New(next)
		nodetest.Must(t, err)
		full := nodes[slices.IndexFunc(nodes, func(m *nodetest.Node) bool { return r.Replicas(m.View().Self) == 0 })]
		disks[full.Config.Name].Store(0)
		env.Await("read-only mode", full.IsReadOnly)
		nodes[3].Put("k", "v")
		env.Await("the hint", func() bool { return len(nodes[3].Store.Hints()) > 0 })
		nodes[0].PostChange(202, `{"n":1}`)
		env.Await("the end of the change", func() bool { r := nodes[0].View().Ring; return r.Settled() && r.N() == 1 })
		nodes[0].Get("k", "v")
	})
}

func TestMemberIsReplacedWhileItGetsAZone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].Put("k", "v")
		nodes[0].PostChange(202, `{"n_per_zone":3,"zone":{"n1":"east","n2":"east","n3":"east"}}`)
		nodes[2].StopAbruptly()
		nodes[2] = env.StartJoiner("n4", 4, func(c *node.Config) { c.Zone, c.Replace = "east", "n3" })
		env.AwaitSettled(nodes...)
		nodes[2].Get("k", "v")
	})
}

func TestOldNValIsRefusedAfterAChangeOfN(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n1 := env.StartCluster(1, nodetest.TwoPartitions)[0]
		declare := func(status int, nVal string) {
			n1.SetType(status, "unique", `{"n_val":`+nVal+`,"consistent":true}`)
			n1.SetProps(status, "b", `{"n_val":`+nVal+`}`)
			n1.SetType(status, "tags", `{"n_val":`+nVal+`,"datatype":"set"}`)
			n1.Want(status, "PUT", "/types/unique/buckets/b/props", `{"props":{"n_val":`+nVal+`}}`, "Content-Type", "application/json")
		}
		declare(204, "3")
		changeRing(env, `{"n":5}`, n1)
		declare(409, "3")
		declare(204, "5")
	})
}

func TestNValThatIsSetDuringAChangeOfNIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n1 := env.StartCluster(3, nodetest.TwoPartitions)[0]
		n1.Want(204, "POST", "/cluster/change/pause", "")
		n1.PostChange(202, `{"n":1}`)
		n1.AwaitText("/cluster/change", "copying")
		nodetest.WantContains(t, n1.SetProps(409, "b", `{"n_val":3}`), "changing to N=1")
	})
}

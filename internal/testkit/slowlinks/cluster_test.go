package slowlinks

import (
	"bytes"
	"testing"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A stream has 64 KiB in flight, so this delay limits it to 596 KB/s. A value of 8 MB then needs 13 seconds.
const linkDelay = 110 * time.Millisecond

var plainKey = ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}

// cluster has the three owners of a key in the order of its preference list, and one other node.
type cluster struct {
	*nodetest.Env
	nodes, owners []*nodetest.Node
	outsider      *nodetest.Node
}

func runCluster(t *testing.T, key ring.Key, test func(t *testing.T, c *cluster)) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		started := env.StartCluster(4, nodetest.TwoPartitions)
		env.AwaitInSync(started)

		c := &cluster{Env: env}
		for _, i := range nodetest.PreferenceIndices(started, key) {
			c.nodes = append(c.nodes, started[i])
		}
		c.owners = c.nodes[:3]
		c.outsider = c.nodes[3]
		test(t, c)
	})
}

func (c *cluster) slowDown() {
	for _, from := range c.nodes {
		for _, to := range c.nodes {
			c.Net.SetLink(from.Host(), to.Host(), memnet.Link{Delay: linkDelay})
		}
	}
}

// want is like nodetest.Node.Want, but ends the test without printing a large body.
func (c *cluster) want(status int, at *nodetest.Node, method, path, body string, headers ...string) nodetest.Response {
	c.T.Helper()
	resp, err := at.Request(method, path, body, headers...)
	if err != nil || resp.Status != status {
		c.T.Fatalf("%s %s: %d %.600s, %v; want status %d", method, path, resp.Status, resp.Body, err, status)
	}
	return resp
}

func (c *cluster) awaitReplica(at *nodetest.Node, o vclock.Object) {
	c.T.Helper()
	c.Await("the object to arrive", func() bool { return at.LocalObject(plainKey.Key).Equal(o) })
}

// largeDocument returns a JSON value of the largest size, whose field "term" is "t".
func largeDocument() []byte {
	b := bytes.Repeat([]byte{'x'}, valuesize.MaxLimit)
	copy(b, `{"term":"t","padding":"`)
	copy(b[len(b)-2:], `"}`)
	return b
}

// largeObject returns an object with concurrent values of the largest size. The tests store it in a bucket with the default
// limit, as if that limit had been lowered.
func largeObject(siblings uint64) (o vclock.Object) {
	w := vclock.Write{Time: vclock.TimeOf(time.Now()), ContentType: "application/json", Value: largeDocument()}
	for i := range siblings {
		o, _ = vclock.Merge(o, vclock.Record{}.Put(w, vclock.NewActors(100+i)).Object)
	}
	return o
}

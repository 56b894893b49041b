package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/tools/devcluster"
)

// Response is an HTTP response whose body has been read completely.
type Response struct {
	Status  int
	Header  http.Header
	Body    string
	Latency time.Duration
}

// Context returns the causal context (the encoded vector clock) that a later write should send
// back.
func (r Response) Context() string { return r.Header.Get("X-Riak-Vclock") }

// FirstLine returns the first line of the body. In an error response, that line is the error
// message.
func (r Response) FirstLine() string {
	line, _, _ := strings.Cut(r.Body, "\n")
	return line
}

// Object identifies a key, and holds the HTTP client that sends the requests for the key.
type Object struct {
	Bucket, Key string
	Client      *http.Client
}

// Do sends a request for the object to node n. The query is empty or starts with "?". The context
// is the causal context, and is omitted if empty. The body is sent only with PUT. An error status
// is returned in the Response, not as an error.
func (o Object) Do(n *Node, method, query, context, body string) (Response, error) {
	target := "http://" + n.HTTP + "/buckets/" + url.PathEscape(o.Bucket) + "/keys/" + url.PathEscape(o.Key) + query
	var content io.Reader
	if method == http.MethodPut {
		content = strings.NewReader(body)
	}
	req, err := http.NewRequest(method, target, content)
	if err != nil {
		return Response{}, fmt.Errorf("create the request: %w", err)
	}
	if method == http.MethodPut {
		req.Header.Set("Content-Type", "text/plain")
	} else {
		req.Header.Set("Accept", "multipart/mixed, */*;q=0.5")
	}
	if context != "" {
		req.Header.Set("X-Riak-Vclock", context)
	}
	start := time.Now()
	resp, err := o.Client.Do(req)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	responseBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return Response{}, fmt.Errorf("read the response of %s: %w", n.Name, err)
	}
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: string(responseBody), Latency: time.Since(start)}, nil
}

// Explanation is the response of /cluster/explain for a key. It has the node names of the key's
// preference list, with the owners first, and the state of each owner's replica.
type Explanation struct {
	Preference []string
	Owners     []struct {
		Name, Digest, Error string
		Missing             bool
	}
}

// Explain returns the preference list and the replica digests of a key, as reported by this node.
func (n *Node) Explain(tb testing.TB, bucket, key string) (e Explanation) {
	tb.Helper()
	n.GetJSON(tb, explainPath(bucket, key), &e)
	return e
}

func explainPath(bucket, key string) string {
	return "/cluster/explain?bucket=" + url.QueryEscape(bucket) + "&key=" + url.QueryEscape(key)
}

// CheckInSync returns an error unless every owner has responded and stores an identical replica.
func (e Explanation) CheckInSync() error {
	if len(e.Owners) == 0 {
		return errors.New("the explanation lists no owner")
	}
	for _, o := range e.Owners {
		if o.Error != "" || o.Missing || o.Digest != e.Owners[0].Digest {
			return fmt.Errorf("the replicas differ: %+v", e.Owners)
		}
	}
	return nil
}

// ExpectReplicasInSync fails the test if the replicas of a key differ. The keys are key(0) to
// key(keys-1), and node n compares their replicas. For large numbers of keys, only an evenly spaced
// sample of 20,000 to 40,000 keys is checked.
func ExpectReplicasInSync(tb testing.TB, n *Node, bucket string, keys int, key func(i int) string) {
	tb.Helper()
	const sampleSize = 20_000
	step := max(1, keys/sampleSize)
	var mismatches atomic.Int64
	p := Pipeline{Addr: n.HTTP, Connections: 8, Depth: 8, Timeout: LongTimeout, Dial: n.Lab.Dial}
	err := p.Run(keys/step,
		func(dst []byte, i int) []byte { return AppendGet(dst, explainPath(bucket, key(i*step))) },
		func(i int, a PipelineResponse) error {
			var e Explanation
			if err := json.Unmarshal(a.Body, &e); err != nil {
				return fmt.Errorf("explain returned status %d: %w", a.Status, err)
			}
			if err := e.CheckInSync(); err != nil && mismatches.Add(1) <= 5 {
				tb.Errorf("key %s: %v", key(i*step), err)
			}
			return nil
		})
	if err != nil {
		tb.Error(err)
	}
	if d := mismatches.Load(); d > 0 {
		tb.Errorf("of %d keys, %d have differing replicas", keys/step, d)
	}
}

// OwnersAndFallbacks divides the nodes into the key's owners and its fallback nodes, each in the
// order of the preference list.
func (e Explanation) OwnersAndFallbacks(nodes []*Node) (owners, fallbacks []*Node) {
	for i, name := range e.Preference {
		at := slices.IndexFunc(nodes, func(n *Node) bool { return n.Name == name })
		if at < 0 {
			continue
		}
		if i < len(e.Owners) {
			owners = append(owners, nodes[at])
		} else {
			fallbacks = append(fallbacks, nodes[at])
		}
	}
	return owners, fallbacks
}

// HintsPending returns the total number of undelivered hints on the nodes.
func HintsPending(tb testing.TB, nodes []*Node) (sum int64) {
	tb.Helper()
	for _, n := range nodes {
		sum += n.ClusterView(tb).Repair.HintsPending
	}
	return sum
}

// CheckRepaired returns an error if a node reports undelivered hints, replicas that need repair, or
// recovering partitions.
func CheckRepaired(tb testing.TB, nodes []*Node) error {
	tb.Helper()
	for _, n := range nodes {
		if r := n.ClusterView(tb).Repair; r.HintsPending > 0 || len(r.Dirty) > 0 || len(r.Unsure) > 0 {
			return fmt.Errorf("%s has %d hints to deliver, owners %v that need repair, and %d recovering partitions", n.Name, r.HintsPending, r.Dirty, len(r.Unsure))
		}
	}
	return nil
}

// Wipe deletes all objects of a stopped node, to simulate data loss. The node keeps its other
// files, including its identity and the ring.
func (n *Node) Wipe(tb testing.TB) {
	tb.Helper()
	objects := filepath.Join(n.Dir, "objects")
	if _, err := os.Stat(objects); err != nil {
		tb.Fatalf("%s has no objects to wipe: %v", n.Name, err)
	}
	if err := devcluster.Wipe(n.Dir); err != nil {
		tb.Fatal(err)
	}
}

// Restart starts the stopped nodes at the same time. It waits until they are ready, and until every
// node of the cluster sees all members as up.
func Restart(tb testing.TB, cluster []*Node, stopped ...*Node) {
	tb.Helper()
	for _, n := range stopped {
		n.Start(tb)
	}
	for _, n := range stopped {
		n.AwaitReady(tb)
	}
	for _, n := range cluster {
		n.AwaitAlive(tb, len(cluster))
	}
}

// Pause suspends the node's process with SIGSTOP, and waits until the signal has taken effect.
// Without /proc, Pause does not wait. Send SIGCONT to resume the process.
func (n *Node) Pause(tb testing.TB) {
	tb.Helper()
	if err := n.Process.Pause(); err != nil {
		tb.Fatalf("pause %s: %v", n.Name, err)
	}
}

package bulk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/recordfile"
)

// connectTo returns a client of a node.
func connectTo(m *nodetest.Node) *client.Client {
	c, err := client.New(client.Config{HTTPClient: m.Env.HTTP, Endpoints: []string{m.Self().HTTP}, OnWarning: func(string) {}})
	nodetest.Must(m.Env.T, err)
	m.Env.T.Cleanup(c.Close)
	return c
}

// startOtherCluster starts a cluster of one node.
func startOtherCluster(env *nodetest.Env) *nodetest.Node {
	other := env.Start(env.Config("other", 20, 1))
	env.AwaitUp(other)
	return other
}

// interruptedOutput interrupts an export once it has received limit bytes. If isKilled is set, it then loses all further bytes.
type interruptedOutput struct {
	bytes.Buffer
	limit     int
	isKilled  bool
	interrupt func()
}

func (o *interruptedOutput) Write(p []byte) (int, error) {
	if o.Len() >= o.limit {
		o.interrupt()
		if o.isKilled {
			return 0, io.ErrClosedPipe
		}
	}
	return o.Buffer.Write(p)
}

// exportTrial is an export of a bucket with w=1, so that a single node can have writes of its own.
type exportTrial struct {
	t      *testing.T
	env    *nodetest.Env
	random *rand.Rand
	nodes  []*nodetest.Node

	values  map[string]string // all that was written
	deleted []string          // between the two runs

	// These fields configure the next run.
	source *nodetest.Node
	prefix string
}

func (x *exportTrial) put(m *nodetest.Node, keys []string) {
	for _, key := range keys {
		x.values[key] = key + strings.Repeat("x", x.random.IntN(800))
		m.Put(key, x.values[key])
	}
}

// cutOffNodeWithWrites isolates the third node, which then stores keys all over the bucket's order.
func (x *exportTrial) cutOffNodeWithWrites() {
	x.env.CutApart(x.nodes[:2], x.nodes[2:])
	x.put(x.nodes[2], []string{"k0-new", "k5-new", "k99-new"})
}

func (x *exportTrial) heal() {
	x.env.Net.HealAll()
	x.env.AwaitUp(x.nodes...)
	x.env.AwaitInSync(x.nodes)
}

func (x *exportTrial) run(ctx context.Context, e *Exporter, out io.Writer) error {
	buffer := recordfile.NewBuffer(out)
	e.Client = connectTo(x.source)
	e.Bucket = client.Bucket{Name: "b"}
	e.List.Prefix = x.prefix
	e.RetryFor = 5 * time.Second
	e.Out = recordfile.NewWriter(buffer)

	err := e.Run(ctx)
	return errors.Join(err, buffer.Flush())
}

// readRecords reads an export as a load does, and returns the records before the first error.
func readRecords(text []byte) (records []recordfile.Record, err error) {
	in, err := recordfile.NewReader(bytes.NewReader(text), recordfile.Options{})
	for err == nil {
		var r recordfile.Record
		if r, err = in.Next(); err == nil {
			records = append(records, r)
		}
	}
	if errors.Is(err, io.EOF) {
		return records, nil
	}
	return records, err
}

// interruptAndResume follows the manual. It returns the file, and an error if the resumed export has failed.
func (x *exportTrial) interruptAndResume(isKilled bool, change func()) ([]byte, error) {
	ctx, cancel := context.WithCancel(x.t.Context())
	defer cancel()
	out := &interruptedOutput{limit: 1 + x.random.IntN(12_000), isKilled: isKilled, interrupt: cancel}

	var first, second Exporter
	firstErr := x.run(ctx, &first, out)
	if _, loadErr := readRecords(out.Bytes()); firstErr == nil || loadErr == nil {
		x.t.Fatalf("the interrupted export has returned %v, and a load of its output %v", firstErr, loadErr)
	}

	lines := slices.Collect(bytes.Lines(out.Bytes()))
	lines = lines[:len(lines)-1]
	file := bytes.NewBuffer(bytes.Join(lines, nil))
	if isKilled {
		records, err := readRecords(lines[len(lines)-1])
		nodetest.Must(x.t, err)
		second.After = records[0].Key
	} else {
		after, position, ok := first.ResumePoint()
		if !ok {
			return nil, firstErr
		}
		second.After, second.Resume = after, &position
	}

	change()
	err := x.run(x.t.Context(), &second, file)
	if _, loadErr := readRecords(file.Bytes()); err != nil && loadErr == nil {
		x.t.Errorf("a load accepts the file, although the export has failed: %v", err)
	}
	return file.Bytes(), err
}

// checkWhole checks the records against an export that was not interrupted, which may or may not have the deleted keys.
func (x *exportTrial) checkWhole(records []recordfile.Record) {
	missing := maps.Clone(x.values)
	for _, r := range records {
		if want, ok := missing[r.Key]; !ok || len(r.Values) != 1 || string(r.Values[0].Body) != want {
			x.t.Errorf("the key %s is repeated, or has a wrong value", r.Key)
		}
		delete(missing, r.Key)
	}

	for _, key := range x.deleted {
		delete(missing, key)
	}
	if len(missing) > 0 {
		x.t.Errorf("the export has succeeded without %v", slices.Sorted(maps.Keys(missing)))
	}
}

// An export that is interrupted and resumed either gives a whole file, or one that a load rejects.
func TestResumedExportIsWholeOrFails(t *testing.T) {
	longtest.Heavy(t)
	seed := longtest.Seed(t)

	for i, c := range []struct {
		name            string
		before, between func(*exportTrial)
		mustSucceed     bool
		needsPosition   bool // A killed export prints no position, so nothing can notice this change.
	}{
		{name: "no change", mustSucceed: true},
		{name: "reaped keys", mustSucceed: true, between: func(x *exportTrial) {
			x.deleted = []string{"k1", fmt.Sprint("k", 2+x.random.IntN(190))}
			x.nodes[0].Delete(x.deleted...)
			x.env.AwaitReaped(x.nodes, x.deleted...)
		}},
		{name: "a node is cut off at first", before: (*exportTrial).cutOffNodeWithWrites, between: (*exportTrial).heal},
		{name: "a node is cut off later", between: (*exportTrial).cutOffNodeWithWrites},
		{name: "another cluster", needsPosition: true, between: func(x *exportTrial) { x.source = startOtherCluster(x.env) }},
		{name: "another prefix", needsPosition: true, between: func(x *exportTrial) { x.prefix = "k9" }},
	} {
		for j, isKilled := range []bool{false, true} {
			if isKilled && c.needsPosition {
				continue
			}

			t.Run(fmt.Sprintf("%s, killed %t", c.name, isKilled), func(t *testing.T) {
				nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
					nodes := env.StartCluster(3, nodetest.FastReaping, nodetest.TwoPartitions)
					random := rand.New(rand.NewPCG(seed, uint64(2*i+j)))
					x := &exportTrial{t: t, env: env, random: random, nodes: nodes, source: nodes[0], values: map[string]string{}}
					nodes[0].SetProps(http.StatusNoContent, "b", `{"w":1,"dw":1}`)
					x.put(nodes[0], nodetest.NumberedKeys("k", 200))
					env.AwaitInSync(nodes)
					if c.before != nil {
						c.before(x)
					}

					file, err := x.interruptAndResume(isKilled, func() {
						if c.between != nil {
							c.between(x)
						}
					})
					records, loadErr := readRecords(file)
					if err = errors.Join(err, loadErr); err == nil {
						x.checkWhole(records)
					} else if c.mustSucceed {
						t.Error(err)
					}
				})
			})
		}
	}
}

package cli

import (
	"encoding/json"
	"errors"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

const (
	operationAmount = 30 // the price of each order, and the amount of each transfer
	missingKey      = -1 // the initial number of a key that does not exist
)

// multiKeyExample describes a program whose operations change the numbers in two keys, and store the outcome in a third key.
type multiKeyExample struct {
	name                        string
	startCommand, cancelCommand string
	success, failure            string // the two outcomes
	outcomeBucket               string
	buckets                     [2]string
	numberField, entriesField   string
	changes                     [2]int // what a successful operation adds to the numbers
	refused                     [2]int // numbers with which the first key accepts an operation and the second key refuses it
}

var multiKeyExamples = []multiKeyExample{{
	name: "checkout", startCommand: "buy", cancelCommand: "cancel", success: "confirmed", failure: "canceled",
	outcomeBucket: "orders", buckets: [2]string{"stock", "wallets"}, numberField: "available", entriesField: "taken",
	changes: [2]int{-1, -operationAmount}, refused: [2]int{5, operationAmount - 1},
}, {
	name: "transfer", startCommand: "send", cancelCommand: "abort", success: "committed", failure: "aborted",
	outcomeBucket: "transfers", buckets: [2]string{"accounts", "accounts"}, numberField: "balance", entriesField: "prepared",
	changes: [2]int{-operationAmount, operationAmount}, refused: [2]int{100, missingKey},
}}

// enoughFor returns numbers with which the first key allows exactly the given number of operations.
func (e multiKeyExample) enoughFor(operations int) [2]int {
	return [2]int{-e.changes[0] * operations, 1000}
}

// multiKeySuite tests one example on a cluster.
type multiKeySuite struct {
	multiKeyExample
	program  *e2e.Lab
	client   *client.Client
	endpoint string // a different node from the proxy's
	proxy    *holdProxy
}

// TestMultiKeyExamples checks that checkout sells nothing twice, and that neither checkout nor transfer loses money.
func TestMultiKeyExamples(t *testing.T) {
	e2e.RequireTools(t, "go")
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	c, err := client.New(client.Config{Endpoints: []string{nodes[0].HTTP}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	for _, node := range nodes {
		e2e.Eventually(t, e2e.ShortTimeout, "the consistent type exists on "+node.Name, func() error {
			key := client.Key{Type: "consistent", Bucket: "setup", Key: "k"}
			if _, err := c.Put(t.Context(), key, client.Value{Body: []byte("v")}, client.PutOptions{}); err != nil {
				return err
			}
			_, err := lab.Get("http://" + node.HTTP + "/types/consistent/buckets/setup/keys/k")
			return err
		})
	}
	for _, example := range multiKeyExamples {
		t.Run(example.name, func(t *testing.T) {
			t.Parallel()
			s := &multiKeySuite{
				multiKeyExample: example, program: buildExample(t, example.name), client: c,
				endpoint: nodes[1].HTTP, proxy: startHoldProxy(t, nodes[0].HTTP),
			}
			t.Run("faults", s.testFaults)
			t.Run("competitor", s.testCompetitor)
			t.Run("concurrent", s.testConcurrentProcesses)
			t.Run("full key", s.testFullKey)
			t.Run("bad input", s.testBadInput)
		})
	}
}

func buildExample(t *testing.T, name string) *e2e.Lab {
	t.Helper()
	binary := filepath.Join(t.TempDir(), name)
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "./examples/"+name)
	build.Dir, build.Env = lab.Root, lab.Environment()
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", name, err, out)
	}
	return lab.WithBinary(binary)
}

// operationFaults interrupt an operation at its held request. Each fault calls takeOver, which finishes the operation
// in another process and checks the keys.
var operationFaults = map[string]func(op *heldOperation, takeOver func()){
	"killed after the request": func(op *heldOperation, takeOver func()) {
		op.deliver(op.t)
		op.process.Kill()
		takeOver()
	},
	"killed before the request, which arrives late": func(op *heldOperation, takeOver func()) {
		op.process.Kill()
		takeOver()
		op.deliver(op.t)
	},
	"unknown outcome": func(op *heldOperation, takeOver func()) {
		op.reportUnknownOutcome()
		if code := op.process.Wait(op.t, e2e.ShortTimeout); code != 1 || op.process.Stdout.String() != "" {
			op.t.Fatalf("got exit code %d and the output %q, want only an error", code, op.process.Stdout.String())
		}
		op.deliver(op.t)
		takeOver()
	},
	"paused": func(op *heldOperation, takeOver func()) {
		takeOver()
		op.resume()
	},
}

func (s *multiKeySuite) testFaults(t *testing.T) {
	for name, inject := range operationFaults {
		s.atEveryRequest(t, name+"/resumed", s.enoughFor(3), func(op *heldOperation) {
			inject(op, func() { op.expectOutcome(op.id, s.success) })
		})
		s.atEveryRequest(t, name+"/refused", s.refused, func(op *heldOperation) {
			inject(op, func() { op.expectOutcome(op.id, s.failure) })
		})
		s.atEveryRequest(t, name+"/canceled", s.enoughFor(3), func(op *heldOperation) {
			inject(op, op.cancel)
		})
	}
	// An operation that has taken the last item or the last money must not be refused when it resumes.
	s.atEveryRequest(t, "killed with nothing to spare", s.enoughFor(1), func(op *heldOperation) {
		op.process.Kill()
		op.expectOutcome(op.id, s.success)
	})
}

// testCompetitor lets a second operation compete for the last item, or the last money, while the first operation is paused.
func (s *multiKeySuite) testCompetitor(t *testing.T) {
	s.atEveryRequest(t, "paused", s.enoughFor(1), func(op *heldOperation) {
		competitor := client.NewRequestID()
		op.awaitOutcome(competitor, op.start(op.startArgs(competitor)...))
		op.resume()
		if n := op.countSuccesses(); n != 1 {
			op.t.Fatalf("%d operations succeeded, want 1", n)
		}
	})
}

// testConcurrentProcesses kills each of several operations on the same keys at a different request. It then resumes all
// operations at once, each with two processes. Two more processes cancel every second operation.
func (s *multiKeySuite) testConcurrentProcesses(t *testing.T) {
	const operations, capacity = 8, 5
	keys := s.newKeyPair(t, s.enoughFor(capacity))
	var killed []*heldOperation
	for i := range operations {
		op := keys.runUntilRequest(2 + i) // The first request creates the operation.
		if op == nil {
			t.Fatalf("the program exited before request %d", 2+i)
		}
		op.process.Kill()
		killed = append(killed, op)
	}
	ids := map[*e2e.Process]string{}
	for i, op := range killed {
		for range 2 {
			ids[keys.start(keys.startArgs(op.id)...)] = op.id
			if i%2 == 1 {
				ids[keys.start(s.cancelCommand, op.id)] = op.id
			}
		}
	}
	for _, op := range killed {
		op.deliver(t)
	}
	for process, id := range ids {
		keys.awaitOutcome(id, process)
	}
	keys.check()
	if n := keys.countSuccesses(); n == 0 || n > capacity {
		t.Errorf("%d operations succeeded, want 1 to %d", n, capacity)
	}
}

func (s *multiKeySuite) testFullKey(t *testing.T) {
	for count, want := range map[int]string{99: s.success, 100: s.failure} {
		keys := s.newKeyPair(t, s.enoughFor(1))
		keys.otherEntries[1] = map[string]int{}
		for i := range count {
			keys.otherEntries[1][strconv.Itoa(i)] = 1
		}
		keys.write()
		keys.expectOutcome(client.NewRequestID(), want)
	}
}

func (s *multiKeySuite) testBadInput(t *testing.T) {
	s.newKeyPair(t, [2]int{missingKey, 100}).expectOutcome(client.NewRequestID(), s.failure)

	keys := s.newKeyPair(t, s.enoughFor(3))
	first, second := keys.keys[0].Key, keys.keys[1].Key
	keys.expectOutcome("used", s.success)
	keys.expectError("already in use", s.startCommand, "used", first, second, "1")
	keys.expectError("must be an integer", s.startCommand, "new", first, second, "-1")
	keys.expectError("UTF-8", s.startCommand, "\xff", first, second, "1")
	keys.expectError("UTF-8", s.startCommand, "new", first, "", "1")
	keys.expectError("usage", s.startCommand)
	if s.buckets[0] == s.buckets[1] {
		keys.expectError("two different accounts", s.startCommand, "new", first, first, "1")
	}
	keys.check()
}

// atEveryRequest calls test for each request of an operation, with new keys, and checks the keys afterwards.
func (s *multiKeySuite) atEveryRequest(t *testing.T, name string, initial [2]int, test func(*heldOperation)) {
	const minRequests = 10 // Every operation makes at least this many requests.
	t.Run(name, func(t *testing.T) {
		for n := 1; ; n++ {
			keys := s.newKeyPair(t, initial)
			op := keys.runUntilRequest(n)
			if op == nil {
				if n <= minRequests {
					t.Fatalf("the program exited before request %d", n)
				}
				keys.check()
				return
			}
			t.Logf("holding request %d: %s %s", n, op.request.Method, op.request.URL.Path)
			test(op)
			keys.check()
		}
	})
}

// keyPair is two keys that belong to one test, with the outcomes that the program has printed for operations on them.
type keyPair struct {
	*multiKeySuite
	t            *testing.T
	keys         [2]client.Key
	initial      [2]int
	otherEntries [2]map[string]int // entries of unrelated operations, which must be preserved
	outcomes     map[string]string // by the operation's id
}

func (s *multiKeySuite) newKeyPair(t *testing.T, initial [2]int) *keyPair {
	k := &keyPair{multiKeySuite: s, t: t, initial: initial, outcomes: map[string]string{}}
	for i, bucket := range s.buckets {
		k.keys[i] = client.Key{Type: "consistent", Bucket: bucket, Key: client.NewRequestID()}
	}
	k.write()
	return k
}

// wantValue returns the value that key i must have when all operations are settled, or "" if the key must not exist.
func (k *keyPair) wantValue(i int) string {
	if k.initial[i] == missingKey {
		return ""
	}
	value := map[string]any{k.numberField: k.initial[i] + k.countSuccesses()*k.changes[i]}
	value["owner"] = int64(1<<53 + 1) // The programs do not know this field, and must neither drop nor round it.
	if k.otherEntries[i] != nil {
		value[k.entriesField] = k.otherEntries[i]
	}
	text, err := json.Marshal(value)
	if err != nil {
		k.t.Fatal(err)
	}
	return string(text)
}

func (k *keyPair) write() {
	for i, key := range k.keys {
		if k.initial[i] == missingKey {
			continue
		}
		if _, err := k.client.Put(k.t.Context(), key, client.Value{Body: []byte(k.wantValue(i))}, client.PutOptions{}); err != nil {
			k.t.Fatal(err)
		}
	}
}

// read returns the value of a key, or "" if the key does not exist.
func (k *keyPair) read(key client.Key) string {
	object, err := k.client.Get(k.t.Context(), key, client.GetOptions{})
	if errors.Is(err, client.ErrNotFound) {
		return ""
	}
	if err != nil {
		k.t.Fatal(err)
	}
	return string(object.Values[0].Body)
}

// storedState returns the state of an operation, or "" if the operation does not exist.
func (k *keyPair) storedState(id string) string {
	var operation struct{ State string }
	if text := k.read(client.Key{Type: "consistent", Bucket: k.outcomeBucket, Key: id}); text != "" {
		if err := json.Unmarshal([]byte(text), &operation); err != nil {
			k.t.Fatal(err)
		}
	}
	return operation.State
}

func (k *keyPair) countSuccesses() (n int) {
	for _, outcome := range k.outcomes {
		if outcome == k.success {
			n++
		}
	}
	return n
}

// check verifies that each successful operation has changed both keys once, that no operation has left anything else
// in the keys, and that the printed outcomes are stored.
func (k *keyPair) check() {
	k.t.Helper()
	for i, key := range k.keys {
		if got, want := k.read(key), k.wantValue(i); got != want {
			k.t.Fatalf("%v has %s, want %s after the outcomes %v", key, got, want, k.outcomes)
		}
	}
	for id, printed := range k.outcomes {
		if stored := k.storedState(id); stored != printed {
			k.t.Fatalf("the operation %s is %s, but the program printed %s", id, stored, printed)
		}
	}
}

func (k *keyPair) startArgs(id string) []string {
	return []string{k.startCommand, id, k.keys[0].Key, k.keys[1].Key, strconv.Itoa(operationAmount)}
}

// start starts the program without the proxy.
func (k *keyPair) start(args ...string) *e2e.Process {
	return k.program.Start(k.t, e2e.Command{Args: args, Env: []string{"CARTWHEEL_ENDPOINT=" + k.endpoint}})
}

// awaitOutcome records and returns the outcome that a process prints. All processes of an operation must agree.
func (k *keyPair) awaitOutcome(id string, p *e2e.Process) string {
	k.t.Helper()
	code := p.Wait(k.t, e2e.ShortTimeout)
	outcome, _, _ := strings.Cut(strings.TrimSpace(p.Stdout.String()), " ")
	if code != 0 || outcome != k.success && outcome != k.failure {
		k.t.Fatalf("the operation %s ended with exit code %d and the outcome %q", id, code, outcome)
	}
	if earlier, ok := k.outcomes[id]; ok && earlier != outcome {
		k.t.Fatalf("the operation %s was reported as both %s and %s", id, earlier, outcome)
	}
	k.outcomes[id] = outcome
	return outcome
}

// expectOutcome starts or resumes an operation, and checks its outcome and the keys.
func (k *keyPair) expectOutcome(id, want string) {
	k.t.Helper()
	if got := k.awaitOutcome(id, k.start(k.startArgs(id)...)); got != want {
		k.t.Fatalf("the operation is %s, want %s", got, want)
	}
	k.check()
}

func (k *keyPair) expectError(want string, args ...string) {
	k.t.Helper()
	p := k.start(args...)
	if code := p.Wait(k.t, e2e.ShortTimeout); code != 1 || !strings.Contains(p.Stderr.String(), want) {
		k.t.Fatalf("%q: got exit code %d and %q, want an error with %q", args, code, p.Stderr.String(), want)
	}
}

// heldOperation is an operation whose process is waiting for the response to a held request.
type heldOperation struct {
	*keyPair
	*heldRequest
	id      string
	process *e2e.Process
}

// runUntilRequest starts a new operation, and holds its nth request. It returns nil if the operation finishes earlier.
func (k *keyPair) runUntilRequest(n int) *heldOperation {
	id := client.NewRequestID()
	k.proxy.countdown.Store(int64(n))
	p := k.program.Start(k.t, e2e.Command{Args: k.startArgs(id), Env: []string{"CARTWHEEL_ENDPOINT=" + k.proxy.url}})
	select {
	case held := <-k.proxy.held:
		return &heldOperation{keyPair: k, heldRequest: held, id: id, process: p}
	case <-p.Done():
		k.awaitOutcome(id, p)
	case <-time.After(e2e.ShortTimeout):
		k.t.Fatalf("the program has neither sent request %d nor exited", n)
	}
	return nil
}

// resume lets the waiting process run to its end.
func (op *heldOperation) resume() {
	op.response <- op.deliver(op.t)
	op.awaitOutcome(op.id, op.process)
}

// cancel cancels the operation in another process, and checks the outcome and the keys.
func (op *heldOperation) cancel() {
	want := op.storedState(op.id)
	if want == "" || want == "pending" {
		want = op.failure
	}
	if got := op.awaitOutcome(op.id, op.start(op.cancelCommand, op.id)); got != want {
		op.t.Fatalf("the operation is %s, want %s", got, want)
	}
	op.check()
}

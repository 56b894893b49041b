package reap

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

const (
	testPartition = 3
	testNow       = 100 * day
	testCutoff    = testNow - hour
	longAgo       = 50 * day
)

// The members are known by their places in the preference list of testPartition.
const (
	firstOwner = iota // the node under test
	secondOwner
	thirdOwner
	nonOwner
)

var errInjected = errors.New("injected failure")

// testNode is a reaper with a real store, in a cluster whose other three members are scripted. Keys
// have three owners, but four if their names start with "wide".
type testNode struct {
	*Reaper
	t      *testing.T
	dir    string
	view   atomic.Pointer[cluster.View]
	actors *vclock.Actors

	bucket        Bucket
	misplaced     string
	handedOff     uint64
	recovering    map[uint16]bool
	saveErr       error
	savedEpochs   []byte
	commitsFail   atomic.Bool
	commitsStall  atomic.Bool     // each commit takes a second
	commitsHang   atomic.Bool     // each commit takes a minute
	respond       func(*peerCall) // may change the response; runs concurrently
	onEvent       func(event string)
	inQuarantine  []cluster.Item
	quarantineErr error

	mu     sync.Mutex
	calls  []peerCall
	events []string
}

// peerCall is a request to a scripted member. By default, the member agrees to everything.
type peerCall struct {
	place int
	name  string // a step, or one of callNames
	step  stepRequest
	page  pageRequest

	vote     vote
	response []byte
	err      error
}

var callNames = map[cluster.Kind]string{
	cluster.KindReapBarrier: "barrier", cluster.KindReapVerify: "verify", cluster.KindReapDrop: "drop",
	cluster.KindReapClocks: "clocks", cluster.KindReapEpochs: "epochs", cluster.KindReapFree: "free", cluster.KindFreeExpired: "expired",
}

// withNode runs test in simulated time, with a node that was started an hour ago.
func withNode(t *testing.T, test func(t *testing.T, x *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		x := &testNode{
			t: t, dir: t.TempDir(), actors: vclock.NewActors(1), recovering: map[uint16]bool{},
			respond: func(*peerCall) {}, onEvent: func(string) {},
		}
		x.setRing(func(*ring.Document) {})
		x.Reaper = New(Config{
			View: x.view.Load, Call: x.call, Store: x.openStore(), Grace: &cluster.Grace{}, Local: x,
			Counts: NewCounts(func(string) Bucket { return x.bucket }, 1<<20),
			Epochs: NewEpochs(nil, x.saveEpochs), Quarantine: x.quarantine,
			Wait:  func(context.Context, int) error { return nil },
			Now:   func() time.Time { return time.UnixMilli(testNow) },
			After: time.Hour, Interval: time.Second,
		})
		x.started = time.Now().Add(-time.Hour)
		test(t, x)
	})
}

func (x *testNode) openStore() *storage.Store {
	store, err := storage.Open(storage.Config{
		Dir: x.dir, MemTableBytes: 1 << 20, DigestBytes: 1 << 16, Durability: storage.OS,
		Commit: func(commit func() error) error {
			if x.commitsStall.Load() {
				time.Sleep(time.Second)
			}
			if x.commitsHang.Load() {
				time.Sleep(time.Minute)
			}
			if x.commitsFail.Load() {
				return errInjected
			}
			return commit()
		},
		Observers: []storage.Observer{{Committed: func(c storage.Change, before, after vclock.Object) {
			x.cfg.Counts.ObserveCommit(c.Key.Partition, c.Key.Name, before, after)
		}}},
	})
	x.must(err)
	x.t.Cleanup(func() { _ = store.Close() }) // Some tests make the store fail.
	return store
}

// setRing installs the original ring with a change, and a view in which all members are up.
func (x *testNode) setRing(change func(*ring.Document)) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for _, name := range []string{"n1", "n2", "n3", "n4"} {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	change(&d)
	r, err := ring.New(d)
	x.must(err)

	nVal := func(name string) int {
		if strings.HasPrefix(name, "wide") {
			return 4
		}
		return 3
	}
	self := r.Preference(testPartition)[firstOwner]
	x.view.Store(&cluster.View{Ring: r, Self: self, Alive: []bool{true, true, true, true}, N: nVal, Placement: 9})
}

func nextVersion(d *ring.Document) {
	d.Parent = d.Hash()
	d.Version++
}

func (x *testNode) memberAt(place int) int {
	return x.view.Load().Ring.Preference(testPartition)[place]
}

func (x *testNode) call(_ context.Context, uuid string, kind cluster.Kind, request []byte) ([]byte, error) {
	view := x.view.Load()
	member, _ := view.Ring.Index(uuid)
	c := peerCall{place: slices.Index(view.Ring.Preference(testPartition), member), name: callNames[kind]}
	switch kind {
	case cluster.KindReapStep:
		c.err = json.Unmarshal(request, &c.step)
		c.name = c.step.Step
		c.vote = vote{Run: uint64(c.place), Owners: ownersVersionOf(view), Now: testNow, Cutoff: testCutoff}
	case cluster.KindReapVerify, cluster.KindReapDrop, cluster.KindReapFree:
		c.page, c.err = decodePageRequest(request)
		c.response = bytes.Repeat([]byte{verifyConfirmed}, len(c.page.records))
	case cluster.KindReapClocks:
		c.page, c.err = decodePageRequest(request)
		c.respondAsWitness(true, nil)
	case cluster.KindReapEpochs, cluster.KindFreeExpired:
		c.response = []byte("{}")
	}
	x.respond(&c)

	x.mu.Lock()
	defer x.mu.Unlock()
	x.calls = append(x.calls, c)
	if kind == cluster.KindReapStep && c.err == nil {
		return json.Marshal(c.vote)
	}
	return c.response, c.err
}

// respondTo changes only the responses of one member to one kind of call.
func (x *testNode) respondTo(place int, name string, change func(*peerCall)) {
	x.respond = func(c *peerCall) {
		if c.place == place && c.name == name {
			change(c)
		}
	}
}

func failCall(c *peerCall) { c.err = errInjected }

// callsTo returns the names of the calls that a member has received, in order.
func (x *testNode) callsTo(place int) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	var names []string
	for _, c := range x.calls {
		if c.place == place {
			names = append(names, c.name)
		}
	}
	return strings.Join(names, " ")
}

func (x *testNode) CheckMisplaced() (string, uint64) {
	x.onEvent("check misplaced")
	return x.misplaced, x.handedOff
}

func (x *testNode) CheckStore() error             { return x.cfg.Epochs.CheckStore() }
func (x *testNode) CheckPartition(p uint16) error { return x.cfg.Epochs.CheckPartition(p) }
func (x *testNode) IsRecovering(p uint16) bool    { return x.recovering[p] }
func (x *testNode) MarkRecovering(p uint16)       { x.addEvent(fmt.Sprint("recover ", p)) }
func (x *testNode) ReportRollback()               { x.addEvent("rollback") }
func (x *testNode) ReportLostHints(uint64)        { x.addEvent("lost hints") }

func (x *testNode) addEvent(event string) {
	x.onEvent(event)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.events = append(x.events, event)
}

func (x *testNode) quarantine(items []cluster.Item) error {
	x.addEvent("quarantine")
	x.inQuarantine = append(x.inQuarantine, items...)
	return x.quarantineErr
}

func (x *testNode) saveEpochs(document []byte) error {
	if x.saveErr == nil {
		x.savedEpochs = document
	}
	return x.saveErr
}

// savedState returns the epochs that the node would have after a restart.
func (x *testNode) savedState() epochState { return NewEpochs(x.savedEpochs, nil).state }

func (x *testNode) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func keyOf(name string) storage.Key { return storage.Key{Partition: testPartition, Name: name} }

func hintOf(owner, name string) storage.Key {
	return storage.Key{Hint: owner, Partition: testPartition, Name: name}
}

func valueAt(millis int64) vclock.Write {
	return vclock.Write{Time: vclock.TimeOf(time.UnixMilli(millis)), Value: []byte("v")}
}

func tombstoneAt(millis int64) vclock.Write {
	return vclock.Write{Time: vclock.TimeOf(time.UnixMilli(millis)), Deleted: true}
}

// write adds a sibling from another node to a key, and returns an object with only that sibling.
func (x *testNode) write(key storage.Key, w vclock.Write) vclock.Object {
	o := vclock.Record{}.Put(w, x.actors).Object
	done := make(chan error, 1)
	x.cfg.Store.Merge(storage.Merge{Key: key, Object: o, Done: func(err error) { done <- err }})
	x.must(<-done)
	return o
}

// writeCorrupt stores an expired value, damages it on disk, and reopens the store.
func (x *testNode) writeCorrupt(key storage.Key) {
	if !storage.Patched() {
		x.t.Skip("this test needs the Badger patches, because a plain build removes a corrupt block at its start")
	}

	const marker = "the bytes that the disk damages"
	w := valueAt(longAgo)
	w.Expiry = longAgo
	w.Value = append([]byte(marker), make([]byte, 32<<10)...) // The value gets a table block of its own.
	x.write(key, w)
	x.must(x.cfg.Store.Close())

	tables, err := filepath.Glob(filepath.Join(x.dir, "*.sst"))
	x.must(err)
	for _, path := range tables {
		data, err := os.ReadFile(path)
		x.must(err)
		x.must(os.WriteFile(path, bytes.ReplaceAll(data, []byte(marker), make([]byte, len(marker))), 0o600))
	}

	x.cfg.Store = x.openStore()
	if _, err := x.cfg.Store.Get(key); !errors.Is(err, storage.ErrCorrupt) {
		x.t.Fatalf("reading the damaged record returns %v", err)
	}
}

func (x *testNode) get(key storage.Key) vclock.Object {
	o, err := x.cfg.Store.Get(key)
	x.must(err)
	return o
}

func (x *testNode) has(key storage.Key) bool { return !x.get(key).Missing() }

// wantRecords checks the names of all records in testPartition.
func (x *testNode) wantRecords(when string, want ...string) {
	x.t.Helper()
	var names []string
	x.must(x.cfg.Store.Scan(storage.Scan{Partition: testPartition, Visit: func(i storage.Item) bool {
		names = append(names, i.Key.Name)
		return true
	}}))
	if !slices.Equal(names, want) {
		x.t.Fatalf("%s: the store has %q, want %q", when, names, want)
	}
}

// runFor runs the reaper's main loop for d.
func (x *testNode) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(x.t.Context(), d)
	defer cancel()
	x.must(x.Run(ctx))
}

package node_test

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/actors"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/repair/cleanup"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/internal/repair/witness"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// wire rejects a missing dependency. The wiring tests look for a wrong one of the right type: they
// put a node into a state in which the candidates differ, and call what each component was given.

// given returns the first configuration of type C that the node has given to a component.
func given[C any](m *nodetest.Node) C {
	for _, config := range m.WiredConfigs() {
		if c, ok := config.(C); ok {
			return c
		}
	}
	panic(fmt.Sprintf("the node has not passed a %v to wire", reflect.TypeFor[C]()))
}

// fieldsOfType returns the fields of type F in all configurations by name, so that a test also
// covers future components.
func fieldsOfType[F any](m *nodetest.Node) map[string]F {
	fields := map[string]F{}
	for _, config := range m.WiredConfigs() {
		v := reflect.Indirect(reflect.ValueOf(config))
		for field, value := range v.Fields() {
			if field.IsExported() && field.Type == reflect.TypeFor[F]() {
				fields[v.Type().String()+"."+field.Name] = value.Interface().(F)
			}
		}
	}

	if len(fields) == 0 {
		m.Env.T.Fatalf("no configuration has a field of type %v", reflect.TypeFor[F]())
	}
	return fields
}

func wantSame[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// runPair runs a test with two nodes that are in sync, and that both own both partitions.
func runPair(t *testing.T, test func(t *testing.T, m, peer *nodetest.Node), change ...func(*node.Config)) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, append(change, nodetest.TwoPartitions)...)
		env.AwaitSettled(nodes...)
		env.AwaitInSync(nodes)
		test(t, nodes[0], nodes[1])
	})
}

// restartAlone restarts a node without waiting for the other members.
func restartAlone(m *nodetest.Node) *nodetest.Node {
	m.Stop()
	m = m.Env.Start(m.Config)
	m.Env.Await("the restart", func() bool { return m.Ready() == nil })
	return m
}

// blocks reports whether wait is still waiting after two seconds of virtual time.
func blocks(t *testing.T, wait func(context.Context) error) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()

	if err := wait(ctx); err != nil && ctx.Err() == nil {
		t.Error(err)
	}
	return ctx.Err() != nil
}

func TestWiringGapPreventsTheStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		_, err := node.NewWithExtraConfig(env.Config("n1", 1, 1), quorum.Config{})
		nodetest.WantErrorWith(t, err, "quorum.Config.Grace")

		// Some components are created only when the node has a ring.
		n, err := node.New(env.Config("n2", 2, 1))
		nodetest.Must(t, err)
		n.Wire(gossip.Config{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		nodetest.WantErrorWith(t, n.Run(ctx), "gossip.Config.Changed")
	})
}

func TestWiringSharesOneGracePeriod(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		awaitGrace := given[reap.Config](m).Grace.Wait
		for name, grace := range fieldsOfType[*cluster.Grace](m) {
			hold := grace.Hold()
			wantSame(t, name+" delays reaping", blocks(t, awaitGrace), true)
			hold.Release()
		}

		release := given[backup.Config](m).HoldReaping()
		wantSame(t, "a restore delays reaping", blocks(t, awaitGrace), true)
		release()
		wantSame(t, "an idle node delays reaping", blocks(t, awaitGrace), false)
	})
}

func TestWiringCallsPeersByUUIDOrAddress(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		for name, call := range fieldsOfType[cluster.Call](m) {
			_, err := call(t.Context(), peer.Self().UUID, cluster.KindDocument, []byte("ring"))
			wantSame(t, name, err, nil)
		}
		for name, call := range fieldsOfType[cluster.CallAddr](m) {
			_, err := call(t.Context(), peer.Self().Peer, cluster.KindDocument, []byte("ring"))
			wantSame(t, name, err, nil)
		}

		address, err := given[actors.Config](m).AddressOf(peer.Self().UUID)
		nodetest.Must(t, err)
		wantSame(t, "the address of a keeper", address, peer.Self().Peer)
	})
}

func TestWiringOfIdentitiesAndVersions(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		for name, uuid := range map[string]string{
			"store":      given[storage.Config](m).Owner,
			"properties": given[props.StoreConfig](m).Node,
			"data loss":  given[dataloss.Config](m).Self,
			"witness":    given[witness.Config](m).Self,
			"client":     given[rpc.Client](m).Self,
		} {
			wantSame(t, "the UUID for the "+name, uuid, m.Self().UUID)
		}
		for name, run := range fieldsOfType[uint64](m) {
			if strings.HasSuffix(name, ".Run") || strings.HasSuffix(name, ".Incarnation") {
				wantSame(t, name, run, given[storage.Config](m).Run)
			}
		}

		m.SetProps(http.StatusNoContent, "single", `{"n_val":1}`)
		for name, nVal := range fieldsOfType[func(string) int](m) {
			wantSame(t, name, nVal(ring.Key{Bucket: "single", Key: "k"}.Name()), 1)
		}
		wantSame(t, "the n_val of a list", given[scan.Config](m).Buckets(ring.DefaultType, "single", false)[0].NVal, 1)
		wantSame(t, "rebalancing knows the n_val", slices.Contains(given[membership.ReconfigConfig](m).NVals(), 1), true)
		for name, current := range fieldsOfType[func() *props.Set](m) {
			wantSame(t, name, current().Bucket(ring.DefaultType, "single").NVal, 1)
		}

		version := m.View().Ring.Version()
		for name, current := range fieldsOfType[func() uint64](m) {
			switch {
			case strings.HasSuffix(name, "Version"):
				wantSame(t, name, current(), version)
			case strings.HasSuffix(name, ".NValsHash"):
				wantSame(t, name, current(), m.View().Placement)
			}
		}

		m.ReapEpochs.RecordStoreEpoch(7)
		m.ReapEpochs.Observe(7)
		position := given[transport.Config](m).Position
		wantSame(t, "the epoch for a restore", given[backup.Config](m).ReapEpoch(0), 7)
		wantSame(t, "the handshake", position(), transport.Position{RingVersion: version, Properties: m.Props.Digest(), ReapEpoch: 7})

		peer.Stop()
		nodetest.Must(t, m.ReapEpochs.Rewind(version))
		wantSame(t, "the epoch that an old copy announces", position().ReapEpoch, 0)
	})
}

func TestWiringTellsPausesFromDistanceAndSilence(t *testing.T) {
	clocks := nodetest.ClockOffsets{}
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		wantInterruption := func(when string, wasInterrupted, hasResumed bool) {
			t.Helper()
			wantSame(t, when+": WasInterrupted", given[quorum.Config](m).WasInterrupted(), wasInterrupted)
			for name, got := range map[string]bool{
				"the coordinator":     given[quorum.Config](m).HasJustResumed(),
				"forwarded writes":    given[*replica.Server](m).Leases.HasJustResumed(),
				"linearizable writes": given[cas.Config](m).Leases.HasJustResumed(),
				"the listener":        given[*httpserver.Listener](m).MayHaveDelayed(time.Time{}),
			} {
				wantSame(t, when+": HasJustResumed for "+name, got, hasResumed)
			}
		}
		m.Env.Await("steady heartbeats", func() bool { return !m.Transport.WasInterrupted() })
		wantInterruption("connected", false, false)

		m.Env.CutApart([]*nodetest.Node{m}, []*nodetest.Node{peer})
		wantInterruption("cut off", true, false)

		clocks.Set(time.Hour, m)
		wantInterruption("after a pause", true, true)
		for name, duration := range fieldsOfType[func() time.Duration](m) {
			wantSame(t, name+" includes the pause", duration() >= time.Hour, strings.HasSuffix(name, "Pause"))
		}
	}, clocks.Attach)
}

func TestWiringPausesOnlyTransfers(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		given[membership.ReconfigConfig](m).OnThrottle(membership.Throttle{Paused: true})

		waits := fieldsOfType[func(context.Context, int) error](m)
		waits["cleanup"] = func(ctx context.Context, n int) error { return given[cleanup.Config](m).WaitToRead(ctx, n, n) }
		for name, wait := range waits {
			isTransfer := name == "backup.Config.Wait" || name == "backup.Config.Relay" || name == "transfer.SenderConfig.Wait"
			wantSame(t, name+" is paused", blocks(t, func(ctx context.Context) error { return wait(ctx, 1) }), isTransfer)
		}
		for name, sender := range fieldsOfType[cluster.Sender](m) {
			isRestore := strings.HasPrefix(name, "backup.") // A restore waits between its steps instead.
			wantSame(t, name+" is paused", blocks(t, sendingTo(peer, sender, "k")), !isRestore)
		}

		// Revalidation waits for all transfers, so a paused one must give up.
		defer makeStale(m)()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		wantSame(t, "a paused transfer from a stale store", m.Throttle.Move(ctx, 1), reap.ErrStale)
	})
}

// sendingTo returns a function that transfers a value for a key of bucket b.
func sendingTo(to *nodetest.Node, sender cluster.Sender, key string) func(context.Context) error {
	k := to.StorageKey(key)
	item := cluster.Item{Partition: k.Partition, N: 3, Name: k.Name, Object: nodetest.NewObject(1, 1, false)}
	return func(ctx context.Context) error {
		_, err := sender.Send(ctx, to.Self().UUID, []cluster.Item{item})
		return err
	}
}

func TestWiringLetsOnlyAFastRestoreBypassTheReceiversThrottle(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		isSlowedDown := func(sender cluster.Sender) bool {
			peer.Throttle.ChargeReceived(1 << 30)
			send := sendingTo(peer, sender, "k")
			firstBlocks := blocks(t, send)
			return firstBlocks || blocks(t, send)
		}
		wantSame(t, "Unthrottled waits", isSlowedDown(given[backup.Config](m).Unthrottled), false)
		wantSame(t, "Throttled waits", isSlowedDown(given[backup.Config](m).Throttled), true)
	})
}

func TestWiringRepairsMissedWrites(t *testing.T) {
	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		for name, missed := range fieldsOfType[func(string, uint16)](m) {
			m.Env.Await("the repair", m.Whole)
			missed(peer.Self().UUID, 1)
			wantSame(t, "the partitions to repair after "+name, len(m.AntiEntropy.Status().Dirty), 1)
		}
	})
}

// A membership change must wait for all work that uses the old ring.
func TestWiringDrainsEveryKindOfRequest(t *testing.T) {
	var isSlow atomic.Bool
	slowDisk := func(c *node.Config) {
		if c.Name != "n2" {
			return
		}
		c.Storage.Commit = func(commit func() error) error {
			if isSlow.Load() {
				time.Sleep(100 * time.Millisecond)
			}
			return commit()
		}
	}

	runPair(t, func(t *testing.T, m, peer *nodetest.Node) {
		putLinearizable(m)
		isDrained := func() bool { return given[rebalance.Config](m).Drained(m.View().Ring.Version() + 1) }
		isSlow.Store(true)

		for name, request := range map[string]func(){
			"a put": func() { m.Put("k", "v") },
			"a linearizable round": func() {
				key := ring.Key{Type: ring.BuiltInConsistentType, Bucket: "b", Key: "k"}
				wantSame(t, "the round", m.Linearizable().Decide(t.Context(), key, time.Minute), nil)
			},
			"a transfer": func() {
				wantSame(t, "the transfer", sendingTo(peer, given[cleanup.Config](m).Sender, "moved")(t.Context()), nil)
			},
		} {
			m.Env.Await("an idle node", isDrained)
			var checking sync.WaitGroup
			checking.Go(func() {
				time.Sleep(50 * time.Millisecond) // The peer's commit is in flight.
				wantSame(t, "drained during "+name, isDrained(), false)
			})
			request()
			checking.Wait()
		}

		// The reply to an unknown kind is sent while the request is being dispatched.
		m.Env.Await("an idle node", isDrained)
		wasDrained := true
		request := transport.Request{Kind: 255, Ring: m.View().Ring.Version()}
		m.Endpoints().Serve(transport.Peer{Node: peer.Self().UUID}, request, func(transport.Response) { wasDrained = isDrained() })
		wantSame(t, "drained during the request of a peer", wasDrained, false)
	}, slowDisk)
}

// The listener opens before the admission control exists, so wire cannot check this dependency.
func TestListenerGetsTheAdmissionControl(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		if !env.StartCluster(1)[0].ListenerHasAdmission() {
			t.Error("new connections and TLS handshakes are not limited")
		}
	})
}

package antientropy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// throttleFailingOnce interrupts only the first wait.
type throttleFailingOnce struct {
	testThrottle
	hasFailed bool
}

func (f *throttleFailingOnce) Wait(context.Context, int) error {
	if f.hasFailed {
		return nil
	}
	f.hasFailed = true
	return errInjected
}

// storeFailingMidScan has no outlines, and its scans fail after the first record.
type storeFailingMidScan struct{ Store }

func (s storeFailingMidScan) Scan(partition uint16, after string, onSnapshot func(),
	visit func(string, vclock.Object, error) bool) error {
	_ = s.Store.Scan(partition, after, onSnapshot, func(name string, o vclock.Object, err error) bool {
		visit(name, o, err)
		return false
	})
	return errInjected
}

func (n *fakeNode) isScanPending() bool {
	_, found := n.manager().trees.nextScan(new(int))
	return found
}

func TestInterruptedScanInstallsNoTreesAndIsRepeated(t *testing.T) {
	for name, interrupt := range map[string]func(*Config){
		"throttle": func(cfg *Config) { cfg.Throttle = new(throttleFailingOnce) },
		"store":    func(cfg *Config) { cfg.Store = storeFailingMidScan{cfg.Store} },
	} {
		repairPath{onlyLocal: scanStep + 1}.run(t, func(t *testing.T, a, _ *fakeNode) {
			m := a.manager()
			interrupt(&m.cfg)
			m.Rebuild()

			if err := m.trees.scanPartition(t.Context(), 0); err == nil || !a.isScanPending() {
				t.Errorf("the %s has failed, but the scan counts as done: %v", name, err)
			}
			a.checkTrees()
		})
	}
}

func TestInterruptedScrubLosesNoRequestForAScan(t *testing.T) {
	for name, request := range map[string]func(*Manager){
		"a rebuild":        (*Manager).Rebuild,
		"a corrupt record": func(m *Manager) { m.MarkCorrupt(0, nameOf("common", 0)) },
	} {
		repairPath{common: 2}.run(t, func(t *testing.T, a, _ *fakeNode) {
			throttle := new(throttleFailingOnce)
			err := a.manager().trees.scanAndVisit(t.Context(), 0, func(vclock.Object, error) error {
				request(a.manager())
				return throttle.Wait(t.Context(), 1)
			})
			if err == nil || !a.isScanPending() {
				t.Errorf("the scan for %s is not pending, and the scrub returned %v", name, err)
			}
		})
	}
}

func TestRebuildThatIsRequestedDuringAScanIsNotLost(t *testing.T) {
	repairPath{common: 1}.run(t, func(t *testing.T, a, _ *fakeNode) {
		a.store.corruptRecord(nameOf("common", 0))
		a.store.midScan = a.manager().Rebuild
		if err := a.manager().trees.scanPartition(t.Context(), 0); err != nil {
			t.Fatal(err)
		}

		a.c.addConsistentType("a")
		a.manager().syncWithRing()
		if !a.isScanPending() {
			t.Error("the scan, the corrupt record or the new ring has cancelled the rebuild")
		}
	})
}

func TestDiscardedTreesHaveNoSumUntilThePromptRescan(t *testing.T) {
	name := nameOf("common", 0)
	for cause, discard := range map[string]func(*Manager){
		"MarkRecovering":            func(m *Manager) { m.MarkRecovering(0) },
		"MarkAllRecovering":         (*Manager).MarkAllRecovering,
		"MarkCorrupt":               func(m *Manager) { m.MarkCorrupt(0, name) },
		"a replaced corrupt record": func(m *Manager) { m.Update(0, name, 0, 77, true) },
		"an inconsistent update":    func(m *Manager) { m.Update(0, nameOf("missing", 0), 77, 0, false) },
	} {
		repairPath{common: 1}.run(t, func(t *testing.T, a, _ *fakeNode) {
			m := a.manager()
			scans := 0
			a.store.midScan = func() {
				scans++
				if _, ok := m.Sum(0, 3); ok {
					t.Errorf("the old trees are still in use after %s", cause)
				}
			}
			go m.trees.buildTrees(t.Context())
			synctest.Wait()

			discard(m)
			time.Sleep(2 * scanRetryDelay)
			synctest.Wait()
			if _, ok := m.Sum(0, 3); !ok || scans == 0 {
				t.Errorf("the trees were not rebuilt after %s", cause)
			}
		})
	}
}

func TestTreesAreBuiltWhenTheRingArrivesAndWhenAPeerAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCluster(t, 2, 1).nodes[0]
		m := n.manager()
		go m.trees.buildTrees(t.Context())
		synctest.Wait()

		m.syncWithRing()
		synctest.Wait()
		n.checkTrees()

		m.Update(0, nameOf("only in the tree", 0), 0, 77, false)
		s := session{manager: n.c.nodes[1].manager(), peer: n.uuid, ringVersion: 1, toRescan: []uint16{0}}
		s.sendEnd(t.Context())
		synctest.Wait()
		n.checkTrees()
	})
}

// Only the mark of the partition survives a crash, and not the name of its corrupt record.
func TestRecoveryAfterACrashFindsTheCorruptValueAgain(t *testing.T) {
	repairPath{common: 2}.run(t, func(_ *testing.T, a, b *fakeNode) {
		a.store.keepsOutlines = true
		a.store.corruptRecord(nameOf("common", 0))
		a.resetManager()
		a.manager().MarkRecovering(0)

		a.buildTrees()
		a.wantProof(b, provesEqual)
	})
}

func TestRepairedRecordThatIsCorruptAgainStartsAnotherRecovery(t *testing.T) {
	repairPath{common: 2}.run(t, func(_ *testing.T, a, b *fakeNode) {
		for range 2 {
			a.store.corruptRecord(nameOf("common", 0))
			a.manager().MarkCorrupt(0, nameOf("common", 0))
			a.wantLost("after the corruption", true)

			a.buildTrees()
			a.wantProof(b, provesEqual)
		}
	})
}

func TestCorruptionThatOnlyAPageFindsStartsARecovery(t *testing.T) {
	repairPaths["scan"].run(t, func(_ *testing.T, a, b *fakeNode) {
		b.store.onCorrupt = func(uint16, string) {}
		b.store.corruptRecord(nameOf("common", 0))

		a.proveWith(b)
		b.wantLost("after serving a page", true)
	})
}

func TestScanThatStartedBeforeALossInstallsNoTrees(t *testing.T) {
	repairPath{common: 2}.run(t, func(t *testing.T, a, _ *fakeNode) {
		a.store.midScan = func() { dataLosses["partition lost"](a, nameOf("common", 0)) }

		err := a.manager().trees.scanPartition(t.Context(), 0)
		if _, ok := a.manager().Sum(0, 3); ok {
			t.Errorf("the trees still contain the lost key, and the scan returned %v", err)
		}
	})
}

func TestUnrepairedValueIsFoundAgainAfterACleanRestart(t *testing.T) {
	repairPath{common: 2}.run(t, func(t *testing.T, a, b *fakeNode) {
		a.store.keepsOutlines = true
		dataLosses["a read finds corruption"](a, nameOf("common", 0))
		a.buildTrees()

		saved := a.manager().Save()
		a.resetManager()
		if !a.manager().Load(saved, 7) {
			t.Fatal("the saved trees were not loaded")
		}
		a.buildTrees()
		a.wantProof(b, provesEqual)
	})
}

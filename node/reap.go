package node

import (
	"fmt"

	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/recovery"
	"cartwheel/ring"
)

const (
	ledgerFile = "reaped.json"     // the reap numbers
	censusFile = "tombstones.json" // their counts at the last orderly stop
)

// openLedger makes the parts of reaping that the store tells of commits and damage, from its first moment on.
func (n *Node) openLedger() error {
	data, err := n.dir.LoadIfIntact(ledgerFile)
	if err != nil {
		return fmt.Errorf("read the tombstone reaping history: %w", err)
	}
	n.repair.ledger = reap.NewLedger(data, func(data []byte) error { return n.dir.Save(ledgerFile, data) })
	n.repair.census = reap.NewCensus(n.reapRules)
	return nil
}

// reapRules returns the properties of a key's bucket that decide when its records are reaped.
func (n *Node) reapRules(name string) (b reap.Bucket) {
	if key, err := ring.ParseName(name); err == nil {
		of := n.props.Set().Bucket(key.Type, key.Bucket)
		if b.LastWins = of.Lossy(); of.TTLEver {
			b.Bound = of.TTL
		}
	}
	return b
}

// loadCensus reads the counts of the last orderly stop. Without them all partitions are read once.
func (n *Node) loadCensus() error {
	data, err := n.dir.LoadIfIntact(censusFile)
	if err != nil {
		return fmt.Errorf("read the tombstone counts: %w", err)
	}
	if !n.repair.census.Load(data, n.store.FormerRun()) {
		n.repair.keeper.Rebuild()
	}
	return nil
}

func (n *Node) saveCensus() error {
	data, err := n.repair.census.Save(n.run)
	if err == nil {
		err = n.dir.Save(censusFile, data)
	}
	if err != nil {
		return fmt.Errorf("save the tombstone counts: %w", err)
	}
	return nil
}

func (n *Node) newReaper() *reap.Reaper {
	r := &n.repair
	return reap.New(reap.Config{
		View: n.cluster, Call: n.peers.Call, Store: n.store, Census: r.census, Ledger: r.ledger, Grace: &r.grace,
		Copies: misplaced{n}, Wait: r.throttle.Wait, SetAside: recovery.NewQuarantine(n.dir.Path(), n.cluster, n.log).Add,
		After: n.cfg.ReapAfter, Now: n.cfg.Storage.Now, Logger: n.log,
	})
}

// misplaced implements [reap.Copies].
type misplaced struct{ n *Node }

func (m misplaced) Elsewhere() (why string, passed uint64) {
	switch strays, counted := m.n.repair.keeper.Strays(); {
	case len(strays) > 0:
		why = "has misplaced records to transfer to their owners"
	case !counted:
		why = "is still counting its records"
	}
	return why, m.n.repair.passed.Load()
}

func (m misplaced) Unsure(partition uint16) bool { return m.n.repair.recovery.IsRecovering(partition) }

func (m misplaced) Recover(partition uint16) { m.n.repair.recovery.MarkRecovering(partition) }

// RolledBack is called only after other members have confirmed the ring. The other ways of finding an old
// copy cannot exempt a joining member, because the copy may be from the time when the node was joining.
func (m misplaced) RolledBack() {
	if isJoining(m.n.rings.Load().now, m.n.dir.Node()) {
		m.n.repair.recovery.MarkAllRecovering() // an empty store looks old, but a new member has lost nothing
		return
	}
	m.n.rolledBack()
}

func (m misplaced) LoseHints(reapNumber uint64) {
	m.n.losses.ReportCorruption(fmt.Sprint("hints before round ", reapNumber), dataloss.Scope{Hints: true})
}

// Reaping returns what this node knows of its records that end.
func (n *Node) Reaping() reap.Status { return n.repair.reaper.Status() }

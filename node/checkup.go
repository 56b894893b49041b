package node

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/health"
	"cartwheel/ring"
	"cartwheel/storage"
)

// Formats returns the newest formats that this program knows.
func Formats() health.Formats {
	return health.Formats{Protocol: transport.Protocol, Disk: datadir.Format, Ring: ring.NewestFormat}
}

// checkup has the part of a node's report that takes time to find out.
type checkup struct {
	commit     time.Duration
	unresolved []string
}

const (
	checkEvery   = time.Minute
	lookupWithin = 5 * time.Second
	// minCommits keeps a single slow commit of an idle node from counting as a slow disk.
	minCommits = 20
	// maxUnresolved ends a round of lookups: so many failures say enough.
	maxUnresolved = 5
)

// checkUp renews the checkup until ctx ends.
func (n *Node) checkUp(ctx context.Context) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	var before storage.Stats
	var commit time.Duration
	for {
		if now := n.store.Stats(); now.Transactions-before.Transactions >= minCommits {
			commit, before = (now.CommitTime-before.CommitTime)/time.Duration(now.Transactions-before.Transactions), now
		}
		addresses := slices.Clone(n.cfg.Join)
		for _, m := range (*status)(n).Status().Members {
			addresses = append(addresses, m.Peer)
		}
		n.checked.Store(&checkup{commit, unresolved(ctx, addresses, n.cfg.Lookup.Advertisable)})
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// unresolved returns the addresses with a name that lookup does not find. It sorts addresses.
func unresolved(ctx context.Context, addresses []string, lookup func(context.Context, string) ([]netip.AddrPort, error)) (failed []string) {
	slices.Sort(addresses)
	for _, addr := range slices.Compact(addresses) {
		if host := hostOf(addr); host == "" || net.ParseIP(host) != nil || len(failed) == maxUnresolved {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, lookupWithin)
		if _, err := lookup(ctx, addr); err != nil {
			failed = append(failed, addr)
		}
		cancel()
	}
	return failed
}

// hostOf returns the host of an address, or "" if addr is none.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// Patched reports whether this program was built with the Badger patches.
func Patched() bool { return storage.Mended() }

// build says which program this node runs.
func (n *Node) build() *health.Build {
	return &health.Build{Version: n.cfg.Version, Formats: Formats(), Corrected: Patched()}
}

// setup says how this node runs. It asks no other node and no disk.
func (n *Node) setup() health.Setup {
	exposed := func(addr string) bool { return hostOf(addr) != "localhost" && !net.ParseIP(hostOf(addr)).IsLoopback() }
	ends := n.repair.reaper.Status()
	s := health.Setup{
		Exposed: exposed(n.cfg.HTTP) || exposed(n.cfg.Peer), Unsynced: n.cfg.Durability == storage.OS,
		Connections: int(n.listener.Open()), MaxConnections: n.cfg.maxConns(), ByMemory: n.cfg.maxConns() < clientConns(),
		Damaged: n.repair.scrubber.Status().Found > 0 || n.store.Stats().Corrupt > 0, Expiring: ends.Expiring > 0, Uncounted: !ends.Counted,
	}
	if c := n.checked.Load(); c != nil {
		s.Commit, s.Unresolved = c.commit, c.unresolved
	}
	return s
}

// uses says what the cluster uses of the things that the first version lacks.
func (n *Node) uses(r *ring.Ring) health.Uses {
	return health.Uses{RingFormat: r.Format(), TTL: n.props.Set().HasTTL(), Reaped: n.repair.ledger.Latest() > 0}
}

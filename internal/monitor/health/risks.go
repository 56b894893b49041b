package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Warning is the state of a risk that an operator may have chosen. It is never the state of a verdict.
const Warning State = "warning"

// Setup is how a member runs. It is zero from older versions.
type Setup struct {
	Exposed        bool          `json:"exposed,omitempty"`  // it listens beyond loopback
	Unsynced       bool          `json:"unsynced,omitempty"` // durability os
	Connections    int           `json:"connections,omitempty"`
	MaxConnections int           `json:"max_connections,omitempty"` // of clients; follows from the limit of open files
	ByMemory       bool          `json:"by_memory,omitempty"`       // it follows from --memory instead
	Commit         time.Duration `json:"commit,omitempty"`          // the recent mean, with its sync; 0: not known
	Unresolved     []string      `json:"unresolved,omitempty"`      // addresses of peers whose names it cannot look up
	Damaged        bool          `json:"damaged,omitempty"`         // damage was met since the start
	Expiring       bool          `json:"expiring,omitempty"`        // it has values with an end
	Uncounted      bool          `json:"uncounted,omitempty"`       // it does not know that yet
}

const (
	// slowCommit is several times what a spinning disk needs.
	slowCommit = 50 * time.Millisecond
	// fewConnections is what a limit of 4096 open files leaves to clients.
	fewConnections = 2048
)

// The risk of a binary without the Badger patches. UnpatchedRisk follows the words that name the binary.
const (
	UnpatchedKind = "uncorrected"
	UnpatchedRisk = "was built without Cartwheel's Badger patches, so a crash can bring back deleted keys even on a healthy disk, " +
		"and a disk error can silently lose data"
	UnpatchedAdvice = `install a release package, or build the binary with "make"`
)

// Examine returns the verdict of [Judge] with the risks and the versions of c.
func Examine(c Cluster) Verdict {
	v := Judge(c)
	if v.Risks = Risks(c); len(c.Members) > 0 {
		v.Versions = new(VersionsOf(c))
	}
	return v
}

// Risks returns the standing risks of c, the biggest first: what works today, and will cost data or requests on a bad day.
// They are no findings of [Judge], because scripts wait for those to pass. The result is never nil.
func Risks(c Cluster) []Finding {
	d := doctor{Cluster: c, risks: []Finding{}}
	d.access()
	d.disks()
	d.spread()
	d.machines()
	if v := VersionsOf(c); v.Mixed {
		d.add(Warning, "versions", "the members run different versions: "+v.Text, "finish the rolling upgrade, one member at a time")
	}
	return Ranked(nil, d.risks)
}

// Ranked puts findings and risks into one order: trouble, then warnings, then what the cluster mends by itself.
func Ranked(findings, risks []Finding) []Finding {
	order := []State{Trouble, Warning, Mending}
	all := append(append([]Finding{}, findings...), risks...)
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(slices.Index(order, a.State), slices.Index(order, b.State)) })
	return all
}

// doctor collects the risks of a cluster.
type doctor struct {
	Cluster
	risks []Finding
}

func (d *doctor) add(state State, kind, what, do string) {
	d.risks = append(d.risks, Finding{State: state, Kind: kind, What: what, Do: do})
}

// where adds one risk for all members whose report fits, so that one cause takes one place. what has a %s for their names.
func (d *doctor) where(fits func(*Report) bool, state State, kind, what, do string) {
	if names := d.who(fits); names != "" {
		d.add(state, kind, fmt.Sprintf(what, names), do)
	}
}

func (d *doctor) disks() {
	d.where(func(r *Report) bool { return r.Setup.Damaged }, Trouble, "damage",
		"corrupt data was found on the disk of %s",
		"check the node's log and replace the disk; data that has no other replica can only be restored from a backup")
	d.where(func(r *Report) bool { return r.Build != nil && !r.Build.Corrected }, Trouble, UnpatchedKind,
		"the binary on %s "+UnpatchedRisk, UnpatchedAdvice)
	d.where(func(r *Report) bool { return r.Setup.Unsynced }, Warning, "durability",
		"writes are not synced to disk on %s, so a power failure can lose recently acknowledged writes",
		"restart with --durability fsync")
}

// spread looks for one failure that takes several copies of a key, or a quorum.
func (d *doctor) spread() {
	staying := slices.DeleteFunc(d.byName(), func(m Member) bool { return m.Leaving })
	zones := map[string]bool{}
	for _, m := range staying {
		zones[m.zone()] = true
	}
	switch {
	case len(staying) < d.N:
		d.add(Warning, "members", fmt.Sprintf("the cluster has only %s, too few for %d replicas of each key", count(len(staying), "member"), d.N),
			"start more nodes with --join")
	case d.N == 1 || d.N == 2:
		d.add(Warning, "replicas", fmt.Sprintf("N is %d, so a key loses the majority of its replicas when a single owner is down", d.N),
			"run at least three members, and set n_val to 3 on each bucket while the bucket is still empty")
	}
	if copies := min(d.N, len(staying)); len(zones) < copies {
		d.add(Warning, "zones", fmt.Sprintf("the %d replicas of each key are in only %s, so a zone failure affects several replicas",
			copies, count(len(zones), "zone")), fmt.Sprintf("spread the members over %d zones", copies))
	} else if a, b, found := neighbours(staying); found && d.N > 1 {
		d.add(Warning, "machine",
			"several members, including "+a.Name+" and "+b.Name+", run on the same machine ("+a.Host+"); if it fails, a key can lose several replicas",
			"run each member on its own machine")
	}
}

// zone returns the member's zone. A member without one is a zone of its own.
func (m Member) zone() string { return cmp.Or(m.Zone, "of "+m.Name) }

// neighbours returns two members of one machine that may own the same keys, as they are in different zones.
func neighbours(members []Member) (a, b Member, found bool) {
	hosts := map[string]Member{}
	for _, m := range members {
		if other, taken := hosts[m.Host]; taken && m.Host != "" && other.zone() != m.zone() {
			return other, m, true
		}
		hosts[m.Host] = m
	}
	return a, b, false
}

func (d *doctor) machines() {
	d.where(func(r *Report) bool { return 10*r.Setup.Connections > 9*r.Setup.MaxConnections }, Trouble, "connections",
		"more than 90%% of the client connection limit is in use on %s, and connections beyond the limit are rejected",
		"close idle connections, or raise the open file limit and --memory")
	var unresolved []string
	names := d.who(func(r *Report) bool {
		unresolved = append(unresolved, r.Setup.Unresolved...)
		return len(r.Setup.Unresolved) > 0
	})
	if slices.Sort(unresolved); names != "" {
		d.add(Warning, "names",
			names+" cannot resolve "+some(slices.Compact(unresolved))+", so members may not find each other after a restart",
			"fix the DNS records, or correct --join or --advertise")
	}
	d.where(func(r *Report) bool { return r.Setup.Commit > slowCommit }, Warning, "slow_disk",
		"commits take more than "+slowCommit.String()+" on %s, which slows down writes",
		"move the data directory to a faster or dedicated disk")
	d.where(func(r *Report) bool {
		return r.Setup.MaxConnections > 0 && r.Setup.MaxConnections <= fewConnections && !r.Setup.ByMemory
	}, Warning, "open_files",
		"the open file limit is 4096 or less on %s, and only half of it is available for client connections",
		"raise the limit to 65536 with LimitNOFILE (systemd) or ulimit -n")
}

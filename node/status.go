package node

import (
	"fmt"
	"slices"
	"time"

	"cartwheel/gossip"
	"cartwheel/httpapi"
	"cartwheel/ring"
)

// status implements httpapi.Node.
type status Node

func (s *status) Ring() *ring.Ring {
	if v := s.view.Load(); v != nil {
		return v.Ring
	}
	return nil
}

func (s *status) Status() httpapi.Status {
	st := httpapi.Status{Name: s.self.Name, UUID: s.self.UUID, Runs: []string{fmt.Sprintf("%016x", s.run)}, Quorum: s.coord.Stats()}
	if err := s.store.Fenced(); err != nil {
		st.Fenced = err.Error()
	}
	if err := (*Node)(s).Ready(); err != nil {
		st.NotReady = err.Error()
	} else if s.front.drains() {
		st.NotReady = "stopping"
	}
	v := s.view.Load()
	st.Settled = v != nil && v.Ring.Settled()
	if g := s.gossip.Load(); g != nil && v != nil {
		peers := map[string]gossip.Peer{}
		for _, p := range g.Peers() {
			peers[p.UUID] = p
		}
		st.Members = map[string]httpapi.Member{}
		for i, m := range v.Ring.Members() {
			p := peers[m.UUID]
			st.Members[m.UUID] = httpapi.Member{
				Alive: p.Alive, StorageDown: p.StorageDown, Silent: !v.Answers(i) || s.links.isUnheard(p.UUID), HTTP: p.HTTP, Peer: p.Peer,
				AllowMult: defaultAllowMult(p),
			}
		}
	}
	return st
}

// plainContexts reports whether clients get contexts that the first version takes. It is asked for every request.
func (n *Node) plainContexts() bool {
	v := n.view.Load()
	return v != nil && v.Unmarked
}

// firstVersionAmong reports whether a member that is alive runs the first version, which does not tell its process
// from others.
func firstVersionAmong(peers []gossip.Peer, self string) bool {
	return slices.ContainsFunc(peers, func(p gossip.Peer) bool { return p.Alive && p.Life == 0 && p.UUID != self })
}

// Repair implements httpapi.Node.
func (s *status) Repair() httpapi.Repair { return (*Node)(s).Repair() }

// Samples are the counters of the parts that /metrics has no other way to.
func (s *status) Samples() []httpapi.Sample {
	return slices.Concat(s.storeSamples(), (*Node)(s).tlsSamples(), (*Node)(s).peerSamples())
}

// storeSamples are those of the road of a request, and of the repair.
func (s *status) storeSamples() []httpapi.Sample {
	q, st, tr := s.coord.Stats(), s.store.Stats(), s.transport.Stats()
	ae, sent, got, now := s.repair.keeper.Stats(), s.repair.sender.Stats(), s.repair.receiver.Stats(), s.Repair()
	handed, listed, pages := s.repair.handoff.Stats(), s.lists.Stats(), s.lists.pages.Stats()
	ended := s.repair.reaper.Status()
	gate := s.gate.Status()
	counter := func(name, help string, v float64) httpapi.Sample {
		return httpapi.Sample{Name: name, Help: help, Value: v}
	}
	gauge := func(name, help string, v float64) httpapi.Sample {
		return httpapi.Sample{Name: name, Help: help, Value: v, Gauge: true}
	}
	scrub := s.repair.scrubber.Status()
	return []httpapi.Sample{
		gauge("memory_limit_bytes", "Memory that this node may take: --memory or its default.", float64(s.cfg.Memory)),
		gauge("client_connections", "Open connections of clients.", float64(s.listener.Open())),
		gauge("client_connections_lean", "Those of them that are on the lean road.", float64(s.http.Lean())),
		counter("client_connections_refused_total", "Connections of clients turned away because too many were open.", float64(s.listener.Refused())),
		counter("requests_without_token_total", "Requests that auth observe has served and require would refuse.", float64(gate.Observed)),
		gauge("tokens_reload_failing", "1 while the tokens file is wrong and the old tokens hold.", map[bool]float64{true: 1}[gate.TokensError != ""]),
		counter("peer_connections_rejected_total", "Connections on the peer port turned away: too many, no handshake, foreign bytes, no common version.", float64(tr.Rejected)),
		counter("peer_connections_malformed_total", "Connections on the peer port closed for a malformed or damaged frame.", float64(tr.Malformed)),
		counter("peer_calls_total", "Requests sent to peers.", float64(tr.Calls)),
		counter("peer_calls_unreachable_total", "Requests to peers that found no connection or lost it.", float64(tr.Unreachable)),
		counter("peer_calls_timeout_total", "Requests to peers without an answer in time.", float64(tr.Timeouts)),
		counter("peer_bytes_sent_total", "Bytes sent to peers, gossip not counted.", float64(tr.BytesOut)),
		counter("forwarded_puts_total", "Puts sent to an owner of their key to coordinate.", float64(q.Forwarded)),
		counter("quorum_unsatisfied_total", "Requests that missed a level.", float64(q.Unsatisfied)),
		counter("quorum_timeouts_total", "Requests that ran out of time.", float64(q.Timeouts)),
		counter("read_hedges_total", "Further owners asked because an asked one was slow.", float64(q.Hedges)),
		counter("read_repairs_failed_total", "Read repairs that were not acknowledged.", float64(q.RepairsFailed)),
		counter("read_repairs_dropped_total", "Read repairs not sent because too many were under way.", float64(q.RepairsDropped)),
		counter("storage_corrupt_records_total", "Times that a corrupt record was met.", float64(st.Corrupt)),
		counter("storage_dot_conflicts_total", "Merges that met two values under one dot.", float64(st.Conflicts)),
		counter("storage_batches_total", "Groups of writes that became durable together.", float64(st.Batches)),
		counter("storage_commits_total", "Commits to the database; with durability fsync each one syncs.", float64(st.Transactions)),
		counter("storage_commit_seconds_total", "Time that these commits took.", st.CommitTime.Seconds()),
		counter("storage_writes_total", "Puts and merges that reached the store.", float64(st.Puts+st.Merges)),
		counter("storage_reads_total", "Reads of records and digests that reached the store.", float64(st.Gets)),
		counter("storage_lookups_total", "Reads and writes whose record was looked up in the database, as the cache did not have it.", float64(st.Lookups)),
		counter("storage_lookup_seconds_total", "Time that these lookups took.", st.LookupTime.Seconds()),
		gauge("hints_pending", "Writes kept here for owners that were away.", float64(st.HintCount)),
		gauge("hints_bytes", "Space that they take.", float64(st.HintBytes)),
		counter("hints_delivered_total", "Hints that their owners have taken.", float64(handed.Delivered)),
		counter("hints_refused_total", "Hints that found no room here.", float64(st.HintsRefused)),
		counter("hints_sent_total", "Writes sent to other nodes as hints.", float64(q.HintsSent)),
		counter("writes_missed_total", "Writes that an owner lacks and of which no node took a hint.", float64(q.Missed)),
		counter("fallback_reads_total", "Reads sent to nodes in the place of owners.", float64(q.FallbackReads)),
		counter("fallback_mints_total", "Puts coordinated here in the place of an owner.", float64(q.FallbackMints)),
		counter("antientropy_exchanges_total", "Exchanges begun here and answered.", float64(ae.Exchanges)),
		counter("antientropy_exchanges_failed_total", "Exchanges begun here and refused or not answered.", float64(ae.Failed)),
		counter("antientropy_repaired_keys_total", "Keys that exchanges have mended, here and at peers.", float64(ae.RepairedHere+ae.RepairedThere)),
		counter("antientropy_bytes_total", "Bytes of exchanges, both ways.", float64(ae.BytesIn+ae.BytesOut)),
		counter("antientropy_scans_total", "Partitions whose tree was built from their records.", float64(ae.Rebuilds)),
		counter("antientropy_drift_total", "Trees that did not match their records.", float64(ae.Drift)),
		gauge("antientropy_last_verified_seconds", "Age of the least recent comparison of a partition with another owner; -1 if one was never compared.", oldest(now)),
		gauge("data_loss_unacknowledged", "Reports of data loss in the cluster that no operator has acknowledged.", float64(len(s.losses.Unacknowledged()))),
		gauge("partitions_dirty", "Copies elsewhere that are known to lack writes.", float64(dirty(now))),
		gauge("partitions_uncompared", "Copies elsewhere not compared since a member last came or went, which may lack writes.", float64(uncompared(now))),
		gauge("partitions_unsure", "Partitions whose copies here may lack acknowledged writes.", float64(len(now.Unsure))),
		gauge("partitions_rebuilding", "Partitions whose tree is being built.", float64(now.Rebuilding)),
		gauge("strays", "Records here that other members own, and that are handed to them.", float64(now.Strays.Records)),
		counter("strays_handed_over_total", "Records that were deleted here after all their owners had taken them.", float64(s.repair.strays.Status().Handed)),
		gauge("tombstones", "Records of deleted keys here, as far as they are counted.", float64(ended.Tombstones)),
		gauge("tombstones_oldest_seconds", "Age of the oldest one in the partitions that this node reaps; 0 if there is none.", age(ended.Leads.Oldest)),
		counter("tombstones_reaped_total", "Records of deleted and expired keys that were removed here.", float64(ended.Reaped)),
		counter("records_set_aside_total", "Records with values that may have been reaped elsewhere, and were moved to a file.", float64(ended.SetAside)),
		gauge("repair_rate", "Objects per second that repair may move now.", now.Rate),
		gauge("transfers_active", "Partitions that this node has still to get or compare for a change of the members.", float64(s.repair.keeper.Copying().Partitions)),
		counter("transfer_bytes_total", "Bytes of objects sent from here for changes of the members and for repair.", float64(sent.Bytes+ae.Served)),
		counter("transfer_items_sent_total", "Objects that peers have taken from this node's repair.", float64(sent.Acked)),
		counter("transfer_items_stored_total", "Objects taken from the repair of peers.", float64(got.Stored)),
		counter("lists_total", "Lists of keys or buckets, and counts, begun here.", float64(listed.Started)),
		counter("lists_failed_total", "Lists that ran out of time or of owners that could answer.", float64(listed.Failed)),
		counter("list_pages_total", "Pages made here, for lists of all nodes.", float64(pages.Pages)),
		counter("list_pages_busy_total", "Pages not made, as too many were being made.", float64(pages.Busy)),
		counter("spans_sent_total", "Spans that the collector of traces has taken.", float64(s.tracer.Stats().Sent)),
		counter("spans_dropped_total", "Spans lost to a full queue or a collector that failed.", float64(s.tracer.Stats().Dropped)),
		counter("scrub_damage_total", "Damaged tables and records that the scrub has met.", float64(scrub.Found)),
		gauge("scrub_progress", "Part of the present round that is done, 0 to 1.", float64(scrub.Round.Done)/float64(max(1, scrub.Partitions))),
		gauge("scrub_age_seconds", "Time since the last whole round ended, or since the first one began.", scrub.Age().Seconds()),
		gauge("scrub_unrepaired", "Damaged tables and records that are known and not repaired.", float64(scrub.Unrepaired)),
		counter("storage_reclaims_total", "Rounds that freed the space of deleted and overwritten records.", float64(st.Reclaims)),
		gauge("storage_reclaiming", "1 while such a round is under way.", map[bool]float64{true: 1}[st.Reclaiming]),
		gauge("storage_queue_operations", "Writes waiting or being committed.", float64(st.QueueOps)),
		gauge("storage_table_bytes", "Size of the tables on disk.", float64(st.TableBytes)),
		gauge("storage_free_bytes", "Free space of the file system; -1 if unknown.", float64(st.FreeBytes)),
		gauge("storage_floor_bytes", "Free space under which the store takes no more writes.", float64(st.FloorBytes)),
		gauge("storage_recovery_reserve_bytes", "Part of the free-space reserve that is left for recovering and new partitions.", float64(st.RecoveryBytes)),
	}
}

// oldest returns the age in seconds of the least recent comparison with a peer, -1 if there is a
// partition that was never compared.
func oldest(r httpapi.Repair) float64 {
	var age time.Duration
	for _, v := range r.Verified {
		if v.Never > 0 {
			return -1
		}
		age = max(age, v.Oldest)
	}
	return age.Seconds()
}

func uncompared(r httpapi.Repair) (n int) {
	for _, v := range r.Verified {
		n += v.Never
	}
	return n
}

func dirty(r httpapi.Repair) (n int) {
	for _, d := range r.Dirty {
		n += len(d.Partitions)
	}
	return n
}

// age returns the seconds since t, 0 for the zero time.
func age(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return max(0, time.Since(t).Seconds())
}

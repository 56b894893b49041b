package node

import (
	"slices"

	"cartwheel/internal/base/metric"
)

// Samples returns the metrics for /metrics that package httpapi does not collect itself.
func (s *apiNode) Samples() []metric.Sample {
	return slices.Concat(s.requestPathSamples(), s.backgroundSamples(), (*Node)(s).componentSamples())
}

// requestPathSamples returns the metrics of the request path, from client connections to the store.
func (s *apiNode) requestPathSamples() []metric.Sample {
	q, st, tr := s.coordinator.Stats(), s.store.Stats(), s.transport.Stats()
	gate := s.authGate.Status()
	return []metric.Sample{
		metric.Gauge("memory_limit_bytes", "Memory limit of this node, from --memory or its default.", float64(s.cfg.Memory)),
		metric.Gauge("client_connections", "Open client connections.", float64(s.listener.OpenConns())),
		metric.Gauge("client_connections_lean", "Open client connections that use the HTTP fast path.", float64(s.http.FastPathConns())),
		metric.Counter("client_connections_refused_total", "Client connections rejected because the connection limit was reached.",
			float64(s.listener.RefusedClients())),
		metric.Counter("requests_without_token_total", "Requests that were served under --auth observe but would be rejected under --auth require.",
			float64(gate.Observed)),
		metric.Gauge("tokens_reload_failing", "1 if the tokens file cannot be reloaded and the node still uses the previous tokens, otherwise 0.",
			metric.Bool(gate.TokensError != "")),
		metric.Gauge("settings_reload_failing", "1 if the last reload of the configuration failed and the node still uses the previous settings, otherwise 0.",
			metric.Bool(s.reload.settingsErr.String() != "")),
		metric.Counter("peer_connections_rejected_total",
			"Peer port connections rejected because of the connection limit, a failed handshake, or an unknown protocol or version.",
			float64(tr.Rejected)),
		metric.Counter("peer_connections_malformed_total", "Peer port connections closed because of a malformed or corrupt frame.", float64(tr.Malformed)),
		metric.Counter("peer_calls_total", "Requests sent to peers.", float64(tr.Calls)),
		metric.Counter("peer_calls_unreachable_total", "Requests to peers that failed because there was no connection or the connection was lost.",
			float64(tr.Unreachable)),
		metric.Counter("peer_calls_timeout_total", "Requests to peers that timed out.", float64(tr.Timeouts)),
		metric.Counter("peer_bytes_sent_total", "Bytes sent to peers, excluding gossip.", float64(tr.BytesOut)),
		metric.Counter("forwarded_puts_total", "Writes that this node forwarded to an owner of the key for coordination.", float64(q.Forwarded)),
		metric.Counter("quorum_unsatisfied_total", "Requests that failed to reach their quorum.", float64(q.Unsatisfied)),
		metric.Counter("quorum_timeouts_total", "Requests that timed out before reaching their quorum.", float64(q.Timeouts)),
		metric.Counter("read_hedges_total", "Hedged reads: requests to an additional replica because another replica was slow.", float64(q.Hedges)),
		metric.Counter("read_repairs_failed_total", "Read repairs that were not acknowledged.", float64(q.RepairsFailed)),
		metric.Counter("read_repairs_dropped_total", "Read repairs skipped because too many were already in flight.", float64(q.RepairsDropped)),
		metric.Counter("storage_corrupt_records_total", "Number of times that the store encountered a corrupt record.", float64(st.Corrupt)),
		metric.Counter("storage_dot_conflicts_total", "Merges that found two different values with the same version (dot).", float64(st.Conflicts)),
		metric.Counter("storage_batches_total", "Batches of writes that were made durable together (group commits).", float64(st.Batches)),
		metric.Counter("storage_commits_total", "Database commits. With --durability fsync, each commit syncs to disk.", float64(st.Transactions)),
		metric.Counter("storage_commit_seconds_total", "Total time spent in database commits.", st.CommitTime.Seconds()),
		metric.Counter("storage_writes_total", "Puts and merges that reached the store.", float64(st.Puts+st.Merges)),
		metric.Counter("storage_ingested_records_total", "Copied or restored records that the store wrote directly as tables.",
			float64(st.Ingested)),
		metric.Counter("storage_reads_total", "Reads of records and digests that reached the store.", float64(st.Gets)),
		metric.Counter("storage_lookups_total", "Database lookups for reads and writes whose record was not in the cache.", float64(st.Lookups)),
		metric.Counter("storage_lookup_seconds_total", "Total time spent in database lookups.", st.LookupTime.Seconds()),
		metric.Gauge("hints_pending", "Hints stored on this node for owners that were unavailable.", float64(st.HintCount)),
		metric.Gauge("hints_bytes", "Size of the hints stored on this node.", float64(st.HintBytes)),
		metric.Counter("hints_refused_total", "Hints that this node rejected because its hint space was full.", float64(st.HintsRefused)),
		metric.Counter("hints_sent_total", "Writes sent to other nodes as hints.", float64(q.HintsSent)),
		metric.Counter("writes_missed_total", "Writes that an owner missed and for which no node stored a hint.", float64(q.Missed)),
		metric.Counter("fallback_reads_total", "Reads sent to fallback nodes instead of owners.", float64(q.FallbackReads)),
		metric.Counter("fallback_mints_total", "Writes that this node coordinated as a fallback node for an owner.", float64(q.FallbackMints)),
	}
}

// backgroundSamples returns the metrics of transfers, listings, tracing and disk space. Workers
// report their own metrics.
func (s *apiNode) backgroundSamples() []metric.Sample {
	ae, sent, received := s.repair.antiEntropy.Stats(), s.repair.sender.Stats(), s.repair.receiver.Stats()
	st, listed, pages := s.store.Stats(), s.ranges.Stats(), s.ranges.pages.Stats()
	return []metric.Sample{
		metric.Gauge("partitions_unsure",
			"Partitions that this node is recovering and does not serve reads for, because acknowledged writes may be missing.",
			float64(len((*Node)(s).unavailablePartitions()))),
		metric.Gauge("repair_rate", "Current rate limit for repair and rebalancing, in objects per second.", s.repair.throttle.Rate()),
		metric.Counter("transfer_bytes_total", "Bytes of objects that this node sent for rebalancing and repair.", float64(sent.Bytes+ae.Served)),
		metric.Counter("transfer_items_sent_total", "Objects that this node sent for rebalancing and repair and that peers acknowledged.",
			float64(sent.Acked)),
		metric.Counter("transfer_items_stored_total", "Objects that peers sent for rebalancing and repair and that this node stored.",
			float64(received.Stored)),
		metric.Counter("lists_total", "Key listings, bucket listings and key counts coordinated by this node.", float64(listed.Started)),
		metric.Counter("lists_failed_total", "Listings that failed because they timed out or too few owners responded.", float64(listed.Failed)),
		metric.Counter("list_pages_total", "Listing pages that this node produced, for any coordinator.", float64(pages.Pages)),
		metric.Counter("list_pages_busy_total", "Requests for a listing page that were rejected because too many were in progress.", float64(pages.Busy)),
		metric.Counter("spans_sent_total", "Trace spans accepted by the collector.", float64(s.tracer.Stats().Sent)),
		metric.Counter("spans_dropped_total", "Trace spans dropped because the queue was full or the collector failed.",
			float64(s.tracer.Stats().Dropped)),
		metric.Counter("storage_reclaims_total", "Compaction rounds that reclaimed the disk space of deleted and overwritten records.",
			float64(st.Reclaims)),
		metric.Gauge("storage_reclaiming", "1 while the store is reclaiming disk space, otherwise 0.", metric.Bool(st.Reclaiming)),
		metric.Gauge("storage_queue_operations", "Writes that are queued or being committed.", float64(st.QueueOps)),
		metric.Gauge("storage_queue_large_bytes", "Size of the writes above 64 KiB that are queued or being committed.", float64(st.LargeQueueBytes)),
		metric.Gauge("storage_blob_bytes", "Size of the blob files, which hold large values.", float64(st.BlobBytes)),
		metric.Gauge("storage_max_clock_entries", "Entries in the largest vector clock that the node has written since it started.", float64(st.MaxClockEntries)),
		metric.Gauge("storage_aged_keys", "Keys on this node whose context or data type is approaching its size limit, up to 32.",
			float64(len((*Node)(s).describeAgedKeys()))),
		metric.Gauge("storage_hung", "1 while the store refuses writes because its disk hangs, otherwise 0.", metric.Bool(st.Hung)),
		metric.Gauge("storage_table_bytes", "Size of the database tables on disk.", float64(st.TableBytes)),
		metric.Gauge("storage_free_bytes", "Free space on the file system of the data directory, or -1 if unknown.", float64(st.FreeBytes)),
		metric.Gauge("storage_floor_bytes", "Free-space reserve. The node becomes read-only when the free space falls below this value.",
			float64(st.FloorBytes)),
		metric.Gauge("storage_recovery_reserve_bytes", "Bytes of the free-space reserve that the node can still use for partitions that it recovers or takes over.",
			float64(st.RecoveryBytes)),
		metric.Gauge("storage_unpatched", "1 if the binary was built without the Badger patches, otherwise 0.", metric.Bool(!Patched())),
	}
}

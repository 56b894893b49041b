package cluster

// Capability names a feature that a node may use only when the other members support it too. During
// a rolling upgrade, [View.Supports] keeps the feature off until the old nodes are gone.
//
// To add a capability, add one line above capabilityCount. Gossip announces it from then on. The
// values are bit positions on the wire, so never reorder or remove them.
type Capability uint8

const (
	CapRequestMarkers  Capability = iota // prunes old request markers from vector clocks instead of keeping them forever
	CapBoundContexts                     // accepts client contexts that are bound to their key and cluster
	CapExpiry                            // gives new values the expiry time that the bucket's TTL requires
	CapDataTypes                         // serves counters, sets, maps and the other data types, and takes part in creating their bucket types
	CapConsistentTypes                   // reads rings that list consistent bucket types, and serves their linearizable keys
	CapIndexes                           // maintains secondary indexes, and serves queries
	CapChangeFeed                        // writes and serves change logs, and accepts KindHintTransfer
	CapBlobFiles                         // opens data directories with blob files
	CapScanTime                          // accepts the coordinator's time in the page requests of lists and index queries
	CapIndexesV2                         // accepts continuations that name their index, patterns that match bytes, and reports of paused builds
	CapZoneQuorums                       // serves the levels local_quorum and each_quorum
	CapAutomaticTypes                    // claims the name of a built-in type before it gives that name another meaning

	CapReplication // reads rings that change N or count it per zone, and serves local requests with numeric quorums
	CapWriteLeases // accepts forwarded writes with a lease, and keeps the markers of numbered retries apart from the others
	CapStubReads   // accepts reads that allow a stub as the reply

	CapGroupedDigests // serves KindDigests
	CapRepeatReads    // reads a majority of the owners before it stores a repeat, and reports recent writes to such a read
	CapLeaseRenewal   // asks for a new lease when that of a forwarded write has expired, and keeps the value meanwhile
	CapLargeValues    // applies the property max_value_bytes, and coordinates writes of values above 1 MiB
	CapWantedOwners   // accepts forwarded writes that want more owners than they need
	CapCaveats        // reports the caveats of a forwarded update or delete
	CapFreedValues    // frees expired values, and finds the requests of a data type in the resulting tombstones

	CapWithheldObjects  // accepts reads that allow a digest in place of a large object
	CapBulkJobs         // serves KindScanRead and KindSortedTransfer
	CapUnreadOwnerLists // lists its keys as an owner in the placement that serves no reads
	capabilityCount
)

// Capabilities is a set of capabilities.
type Capabilities uint64

// AllCapabilities are the capabilities of this binary. The constant overflows, and stops compiling,
// if there are more than 64.
const AllCapabilities Capabilities = 1<<capabilityCount - 1

// impliedCapabilities are the capabilities that releases 0.2.0 and 0.3.0 have without announcing
// them. Release 0.1.0 has none of them, and can be recognized by the lack of an incarnation in its
// gossip metadata.
const impliedCapabilities Capabilities = 1<<CapRequestMarkers | 1<<CapBoundContexts | 1<<CapExpiry

// AnnouncedCapabilities are the capabilities that this node lists in its gossip metadata. The
// implied ones are left out, because the metadata is limited to 512 bytes.
const AnnouncedCapabilities = AllCapabilities &^ impliedCapabilities

// PeerCapabilities returns the capabilities of a node, given whether its gossip metadata contains an
// incarnation and which capabilities the metadata lists.
func PeerCapabilities(hasIncarnation bool, announced Capabilities) Capabilities {
	if !hasIncarnation {
		return 0
	}
	return announced | impliedCapabilities
}

// Has reports whether the set contains c.
func (s Capabilities) Has(c Capability) bool { return s&(1<<c) != 0 }

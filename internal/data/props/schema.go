package props

import (
	"math"
	"time"

	"cartwheel/internal/model/crdt"
)

// This table defines every known bucket property. The columns are the name, the parser, the default
// as JSON, the flags, and the field of Properties that holds the value. A property whose default is
// "" is shown only where it has been set. A name that is not in the table is a free property, which
// accepts any JSON value and has no effect.
//
// Released nodes store a free property under any name, so a row with define would bring such a value
// into force during an upgrade. A new property uses defineWithTwin instead, and its zero value must
// stand for the behaviour of the released versions. The tests of this package then name the other
// places to edit, as does the recipe in ARCHITECTURE.md.
//
//	Retention = defineWithTwin("retention", duration, nil)
//
// Code can then read the typed value with props.Retention.Get(bucketProperties). A row needs a field
// only if every GET or PUT reads the value.
var (
	_ = define(nValName, storedNVal, "3", onlyWhileEmpty, func(p *Properties) *int { return &p.NVal })
	_ = define("allow_mult", boolean, "true", 0, func(p *Properties) *bool { return &p.AllowMult })
	_ = define("last_write_wins", boolean, "false", 0, func(p *Properties) *bool { return &p.LastWriteWins })
	_ = define("notfound_ok", boolean, "true", 0, func(p *Properties) *bool { return &p.NotFoundOK })
	_ = define("basic_quorum", boolean, "false", 0, func(p *Properties) *bool { return &p.BasicQuorum })
	_ = define("sloppy_quorum", boolean, "true", 0, func(p *Properties) *bool { return &p.SloppyQuorum })
	_ = define("read_repair", readRepairMode, `"after"`, 0, func(p *Properties) *bool { return &p.ReadRepairBefore })
	_ = define("r", zonedQuorumAtLeast(1), `"quorum"`, 0, func(p *Properties) *Quorum { return &p.R })
	_ = define("w", zonedQuorumAtLeast(1), `"quorum"`, 0, func(p *Properties) *Quorum { return &p.W })
	_ = define("rw", zonedQuorumAtLeast(1), `"quorum"`, 0, func(p *Properties) *Quorum { return &p.RW })
	_ = define(dwName, zonedQuorumAtLeast(0), `"quorum"`, 0, func(p *Properties) *Quorum { return &p.DW })
	_ = define(dwFollowsWName, boolean, "true", derived, func(p *Properties) *bool { return &p.DWFollowsW })
	_ = define("pr", quorumAtLeast(0), "0", 0, func(p *Properties) *Quorum { return &p.PR })
	_ = define("pw", quorumAtLeast(0), "0", 0, func(p *Properties) *Quorum { return &p.PW })
	_ = define("node_confirms", quorumAtLeast(0), "0", 0, func(p *Properties) *Quorum { return &p.NodeConfirms })
	_ = define("require_context", boolean, "false", 0, func(p *Properties) *bool { return &p.RequireContext })
	_ = define("resolve", resolveMode, `"siblings"`, 0, func(p *Properties) *Resolve { return &p.Resolve })

	// The rules for datatype are in datatype.go. So are those for hll_precision, which has no row,
	// because it is a free property outside the types whose data type is hll.
	_ = define(dataTypeName, dataType, "", 0, func(p *Properties) *crdt.Type { return &p.DataType })

	// The rules for consistent are in consistent.go.
	_ = define(consistentName, boolean, "", 0, func(p *Properties) *bool { return &p.Consistent })

	// Older versions stored any value as ttl, so a stored ttl is not validated. parseChange validates
	// a new ttl as a duration and copies it to the hidden property that takes effect (see ttl.go).
	_ = define(ttlName, anyJSON, "0", noEffect, nil)
	_ = define(ttlInForce, duration, "", 0, func(p *Properties) *time.Duration { return &p.TTL })
	_ = define(ttlEver, boolean, "", 0, func(p *Properties) *bool { return &p.TTLEver })

	// Older versions stored these as free properties too, so each has a hidden twin (see hidden.go).
	_ = defineWithTwin(maxValueName, valueLimit, func(p *Properties) *int { return &p.MaxValueBytes })

	// Indexes holds the declarations of secondary indexes as canonical JSON, which terms.ParseDeclarations accepts, or "".
	Indexes = defineWithTwin(indexesName, indexDeclarations, nil)
	// Changes is how long the change feed keeps changes, or 0 if the feed is off. See also [Set.ChangeFeed].
	Changes = defineWithTwin(changesName, duration, nil)

	_ = define("name", anyJSON, "", derived|noEffect, nil)     // the bucket's name, from the request's path
	_ = define(activeName, anyJSON, "", derived|noEffect, nil) // true for a bucket type that exists

	// These properties exist only for compatibility with Riak's clients.
	_ = define("dvv_enabled", boolean, "true", noEffect, nil) // Dots are always used.
	_ = define("sync_on_write", oneOf(notSync, "backend", "one", "all"), `"backend"`, noEffect, nil)
	_ = define("precommit", emptyList, "[]", noEffect, nil)
	_ = define("postcommit", emptyList, "[]", noEffect, nil)
	_ = define("old_vclock", positiveInt(math.MaxInt32), "86400", noEffect, nil) // Vector clocks are never pruned.
	_ = define("young_vclock", anyJSON, "20", noEffect, nil)
	_ = define("big_vclock", positiveInt(math.MaxInt32), "50", noEffect, nil)
	_ = define("small_vclock", positiveInt(math.MaxInt32), "50", noEffect, nil)
	_ = define("write_once", onlyFalse, "false", noEffect, nil)
	_ = define("stat_tracked", boolean, "", noEffect, nil)
	_ = define("chash_keyfun", erlangFunction, `{"mod":"riak_core_util","fun":"chash_std_keyfun"}`, noEffect, nil)
	_ = define("linkfun", erlangFunction, `{"mod":"riak_kv_wm_link_walker","fun":"mapreduce_linkfun"}`, noEffect, nil)
)

// maxReplicas limits n_val, as package ring limits the cluster's N. Nodes run anti-entropy for each
// n_val in use, and send each other the list of those values.
const maxReplicas = 64

// Package props keeps the properties of buckets and bucket types: what they are, what values they
// take, and how the nodes of a cluster come to agree on them without a leader.
//
// # Model
//
// A [Set] is an immutable value: the properties of all buckets and types at one moment. A [Table]
// has a node's present Set and changes it.
//
// The document of a bucket has one register per property, with the time and node of its last change.
// Documents of two nodes are merged by taking the later register of each property (state.go). So
// nodes may exchange changes in any order, repeat them and lose some, and end with the same document.
//
// A bucket has the properties of its own document, else those of its type, else the defaults
// (buckettypes.go). Bucket types are never removed: a node that was away could bring one back.
//
// A new property is a line in schema.go, and a field of [Properties] if requests need it. Function fold in
// httpapi/objectoptions.go hands such fields to the coordinator. httpapi/openapi.yaml describes the property to clients.
//
// # Promises
//
//   - A change is durable before a reader can see it and before it is sent to other nodes. If saving
//     fails, the Table stays as it was; the change may come back after a restart.
//   - Readers never wait for writers.
//   - A client's change is refused if it would grow a document beyond its limits. A merge never is, or
//     nodes would disagree.
//   - A value that this program does not understand, as a newer node wrote it, is kept and passed on, and
//     counts as the default.
//
// # Departures from Riak
//
// Names and defaults are those of Riak's HTTP API, except:
//
//   - the default of allow_mult can be configured, and n_val is at most 64;
//   - sloppy_quorum, read_repair, require_context and resolve are properties;
//   - a dw that is not set is at most w, and the derived property dw_follows_w shows whether it is set (dw.go);
//   - properties that would need a missing feature (consistent, write_once, datatype, commit hooks) are
//     refused and not ignored.
//
// Other properties without a meaning here are stored and shown, and have no effect.
//
//	table, err := props.NewTable(cfg, saved)    // cfg.Log is the log
//	p := table.Set().Bucket("default", "carts") // p.NVal, p.R, p.AllowMult, ...
//	change, err := props.ParseChange("default", "carts", body)
//	delta, err := table.Apply(change)           // durable here; send delta to the others
package props

// Package props defines the properties of buckets and bucket types, validates their values, and
// replicates them between nodes without a leader.
//
// # Model
//
// A [Set] is an immutable snapshot of the properties of all buckets and types. A [Table] holds a
// node's current Set and applies changes to it. A [Store] keeps the Table in the data directory.
//
// The properties are a CRDT. Each bucket has one last-write-wins register per property, stamped
// with the time and node of its last change (state.go). Nodes can therefore receive changes in any
// order, receive them twice, or miss some and catch up from a whole document, and still converge. A
// document is the encoding of a Set, and a delta is a document with only the changed registers.
//
// A bucket's own properties override those of its type, which override the defaults
// (buckettypes.go). Bucket types are never removed, because a node that was down could bring a
// removed type back.
//
// A bucket type can get a data type when it is created, and keeps it forever (datatype.go). Package
// propsync makes sure that only one data type is ever stored for a name. The data type overrides the
// stored properties that would discard siblings, because merges can still bring such values.
//
// A bucket type can instead be created as a consistent type. The ring lists those types with their
// n_val, and a Set applies the ring's list on top of the replicated properties (consistent.go).
//
// To add a property, start with the table in schema.go.
//
// # Guarantees
//   - A change is durable before a reader can see it and before it is sent to other nodes. If saving
//     fails, the Table is unchanged, although the change may appear after a restart.
//   - Readers never wait for writers.
//   - A client's change is rejected if it would grow the document beyond its limits. A merge is
//     never rejected for its size, because the nodes would then diverge.
//   - A value from a newer node that this version does not understand is kept and replicated, but
//     has no effect here.
//
// # Differences from Riak
//
// Names and defaults are those of Riak's HTTP API, with these exceptions:
//   - The default of allow_mult is configurable, and n_val is at most 64.
//   - sloppy_quorum, read_repair, require_context and resolve are bucket properties.
//   - An unset dw is at most w, and the derived property dw_follows_w shows whether dw is unset
//     (dw.go).
//   - Properties that need an unsupported feature (write_once, commit hooks) are
//     rejected instead of ignored.
//
// Any other property is stored and shown, but has no effect.
//
//	table, err := props.NewTable(cfg, saved)
//	p := table.Set().Bucket("default", "carts") // p.NVal, p.R, p.AllowMult, ...
//	change, err := props.ParseChange("default", "carts", body)
//	delta, err := table.Apply(change)           // now durable; send delta to the other nodes
package props

package keyops

import (
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
)

// TypeKind says how the keys of a bucket type are served.
type TypeKind uint8

const (
	OrdinaryType   TypeKind = iota // by the Coordinator, if the type exists
	ConsistentType                 // by Config.Linearizable
	// UncreatedType is the built-in consistent type before its creation. None of its keys has a value, provided that the
	// caller has confirmed with a majority of the members that the type does not exist.
	UncreatedType
	ReservedType // a consistent type that is being created, and that other nodes may already serve
)

// KindOfType returns the current kind of the key's bucket type.
func (c *Config) KindOfType(k ring.Key) TypeKind {
	if k.Type == ring.DefaultType {
		return OrdinaryType
	}
	switch set := c.Properties.Set(); {
	case set.HasType(k.Type):
		if set.Bucket(k.Type, k.Bucket).Consistent {
			return ConsistentType
		}
	case set.IsBeingCreated(k.Type):
		return ReservedType
	case k.Type == props.BuiltInConsistentType && c.Linearizable != nil:
		return UncreatedType
	}
	return OrdinaryType
}

// LoadBucket sets op.Bucket to the bucket's current properties. A built-in type that has not been created already has its
// data type.
func (op *Op) LoadBucket() {
	set := op.Config.Properties.Set()
	op.Bucket = set.Bucket(op.Key.Type, op.Key.Bucket)
	op.useUnsavedProperties(set)
	t, builtIn := props.BuiltInDataType(op.Key.Type)
	op.dataTypeMissing = builtIn && !set.HasType(op.Key.Type)
	if op.dataTypeMissing {
		op.Bucket.DataType = t
	}
}

// useUnsavedProperties updates op.Bucket with the changes that this node has received but not saved. A
// node with a faulty disk still coordinates writes, and an outdated ttl or sibling policy would lose them.
func (op *Op) useUnsavedProperties(saved *props.Set) {
	if op.Config.LatestProperties == nil {
		return
	}
	latest := op.Config.LatestProperties()
	if latest == saved {
		return
	}

	// The saved properties have already decided how the key is served.
	bucket := latest.Bucket(op.Key.Type, op.Key.Bucket)
	isSameKind := bucket.Consistent == op.Bucket.Consistent && bucket.DataType == op.Bucket.DataType
	if isSameKind {
		op.Bucket = bucket
	}
}

// IsTypeMissing reports whether the bucket type is a built-in type that has not been created. An update or a linearizable
// write then changes nothing; see [ErrTypeMissing].
func (op *Op) IsTypeMissing() bool { return op.dataTypeMissing || op.Kind == UncreatedType }

// DataType returns the data type that GetTyped or Update applies to, or the error with which Run would reject the action.
// The buckets of the default type hold the counters of Riak 1.4 next to plain objects.
func (op *Op) DataType() (crdt.Type, error) {
	switch {
	case op.Bucket.DataType != crdt.None:
		return op.Bucket.DataType, nil
	case op.Key.Type != ring.DefaultType:
		return crdt.None, NoDataTypeError(op.Key.Type)
	case op.Action == Update && op.Bucket.Lossy(): // Concurrent increments would be discarded. The first line is Riak's text.
		return crdt.None, reject(LossyCounter, "Counters require bucket property 'allow_mult=true'\n"+
			"Use /v1/types/counters/buckets/BUCKET/datatypes/KEY, or set allow_mult=true and last_write_wins=false on this bucket.\n")
	}
	return crdt.Counter, nil
}

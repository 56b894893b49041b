package props

import (
	"iter"
	"maps"
)

// scopeShards leaves about 40 scopes in each shard at the limit of 10,000 customized buckets.
const scopeShards = 256

// ScopeMap maps buckets and types to values. Its clones share the shards that they have not
// changed, so it is cheap to derive a new snapshot, and to compare that snapshot with the old one.
// The zero value of V stands for a missing scope, and the zero ScopeMap is empty.
type ScopeMap[V comparable] struct {
	shards  [scopeShards]*scopeShard[V]
	isOwned [scopeShards]bool // the shard was created for this map, which may therefore modify it
	length  int
}

type scopeShard[V comparable] struct{ values map[Scope]V }

// content returns the values of a shard, which may be nil.
func (s *scopeShard[V]) content() map[Scope]V {
	if s == nil {
		return nil
	}
	return s.values
}

// shardOf hashes a scope. An uneven spread only makes changes slower, and does not affect lookups.
func shardOf(scope Scope) uint {
	var hash uint
	for _, name := range [...]string{scope.Type, scope.Bucket} {
		for i := range len(name) {
			hash = 37*hash + uint(name[i])
		}
	}
	return hash % scopeShards
}

// Clone returns a copy that the caller may modify. m itself must not be modified afterwards.
func (m *ScopeMap[V]) Clone() *ScopeMap[V] { return &ScopeMap[V]{shards: m.shards, length: m.length} }

// Len returns the number of scopes that have a value.
func (m *ScopeMap[V]) Len() int { return m.length }

// Get returns the value of a scope. It does not allocate.
func (m *ScopeMap[V]) Get(scope Scope) V { return m.shards[shardOf(scope)].content()[scope] }

// Set replaces the value of a scope. The zero value removes the scope.
func (m *ScopeMap[V]) Set(scope Scope, value V) {
	values := m.ownShard(shardOf(scope))
	lengthBefore := len(values)

	var zero V
	if value == zero {
		delete(values, scope)
	} else {
		values[scope] = value
	}
	m.length += len(values) - lengthBefore
}

// ownShard returns the values of a shard for modification, and first copies a shared shard.
func (m *ScopeMap[V]) ownShard(i uint) map[Scope]V {
	if !m.isOwned[i] {
		shared := m.shards[i].content()
		m.shards[i] = &scopeShard[V]{make(map[Scope]V, len(shared))}
		maps.Copy(m.shards[i].values, shared)
		m.isOwned[i] = true
	}
	return m.shards[i].values
}

// All yields the scopes and their values, in no particular order. The loop may replace the value of
// its current scope.
func (m *ScopeMap[V]) All(yield func(Scope, V) bool) {
	for _, shard := range &m.shards {
		for scope, value := range shard.content() {
			if !yield(scope, value) {
				return
			}
		}
	}
}

// ChangedSince yields each scope whose value differs between m and old, with its value in m.
func (m *ScopeMap[V]) ChangedSince(old *ScopeMap[V]) iter.Seq2[Scope, V] {
	return func(yield func(Scope, V) bool) {
		for i, shard := range &m.shards {
			if shard == old.shards[i] {
				continue
			}

			before, after := old.shards[i].content(), shard.content()
			for scope, value := range after {
				if value != before[scope] && !yield(scope, value) {
					return
				}
			}
			for scope := range before {
				if value, isKept := after[scope]; !isKept && !yield(scope, value) {
					return
				}
			}
		}
	}
}

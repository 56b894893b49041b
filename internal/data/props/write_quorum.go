package props

import "cartwheel/ring"

// SmallestWriteQuorum returns the fewest nodes that can acknowledge a put or a delete without quorums
// of its own, and how many of these nodes must be owners. replicas is the number of owners that
// count, in the cluster or in one zone.
func (p Properties) SmallestWriteQuorum(replicas int) (nodes, owners int) {
	resolve := func(q Quorum) int {
		switch q {
		case Majority, EachMajority, LocalMajority:
			return replicas/2 + 1
		case All:
			return replicas
		}
		return min(int(q), replicas)
	}
	copies := func(w Quorum) int { return max(resolve(w), resolve(p.EffectiveDW(w))) }

	owners = resolve(p.PW)
	nodes = max(1, min(copies(p.W), copies(p.EffectiveRW())), resolve(p.NodeConfirms), owners)
	if !p.SloppyQuorum {
		owners = nodes
	}
	return nodes, owners
}

// WriteQuorum returns how many of the given number of owners acknowledge a put of the object with the given encoded name.
func (s *Store) WriteQuorum(name string, owners int) int {
	key, err := ring.ParseName(name)
	if err != nil {
		return 1 // The name does not belong to an object.
	}

	bucket := s.Set().Bucket(key.Type, key.Bucket)
	bucket.RW = bucket.W // A smaller quorum of deletes must not decide.
	nodes, _ := bucket.SmallestWriteQuorum(owners)
	return nodes
}

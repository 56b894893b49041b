package scan

// PartitionSet is a bitmap of partitions. The zero value is empty.
type PartitionSet []byte

// Has reports whether the set contains p.
func (s PartitionSet) Has(p uint16) bool { return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0 }

// Add adds p to the set.
func (s *PartitionSet) Add(p uint16) {
	if missing := int(p/8) + 1 - len(*s); missing > 0 {
		*s = append(*s, make([]byte, missing)...)
	}
	(*s)[p/8] |= 1 << (p % 8)
}

// List returns the partitions in ascending order.
func (s PartitionSet) List() (partitions []uint16) {
	for p := range min(8*len(s), maxPartitions) {
		if s.Has(uint16(p)) {
			partitions = append(partitions, uint16(p))
		}
	}
	return partitions
}

func setOf(partitions []uint16) (s PartitionSet) {
	for _, p := range partitions {
		s.Add(p)
	}
	return s
}

package node

func (n *Node) reapNumber(partition uint16) uint64 { return 0 }

func (n *Node) holdReaping() (release func()) { return func() {} }

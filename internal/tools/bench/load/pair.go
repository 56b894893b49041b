package load

// NodePair returns the indices of the nodes through which the i-th probe writes and reads. It
// cycles through all ordered pairs of two different nodes. If there is only one node, the probe
// uses that node for both requests.
func NodePair(i, nodes int) (writer, reader int) {
	if nodes == 1 {
		return 0, 0
	}
	writer = i % nodes
	return writer, (writer + 1 + i/nodes%(nodes-1)) % nodes
}

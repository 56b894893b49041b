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

// ProbePair is like [NodePair] for the targets of a, and also reports whether both nodes are known to be in the same
// zone. With zones, the probes take turns to read in the zone of the write and in another zone, as far as the targets
// allow, so that even a few probes cover both cases.
func (a Access) ProbePair(i int) (writer, reader int, sameZone bool) {
	nodes := len(a.Targets)
	if a.Zones == nil {
		writer, reader = NodePair(i, nodes)
		return writer, reader, false
	}
	for round := range nodes { // Each round has the same writer and the next reader.
		writer, reader = NodePair(i/2+round*nodes, nodes)
		sameZone = a.Zones[a.Targets[writer]] == a.Zones[a.Targets[reader]]
		if sameZone == (i%2 == 0) {
			break
		}
	}
	return writer, reader, sameZone
}

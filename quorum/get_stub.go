package quorum

import "slices"

// With GetRequest.AllowStub, the first replica may reply with a stub. That stub is the result of the read as long as all
// replies have its digest. After any other reply, even a late one, the read forgets the stub. It then knows only digests, so
// it fetches the complete objects, and merges and repairs them like any other read.

// lacksObject reports whether the read has neither an object nor a stub.
func (g *getCore) lacksObject() bool { return g.object.Missing() && !g.stub.Object.IsStub() }

// dropStubUnlessUnanimous forgets the stub if a complete object has arrived, or if a replica differs or needs repair.
func (g *getCore) dropStubUnlessUnanimous() {
	differs := func(c readReplica) bool {
		return c.state == stateFound && c.digest != g.stub.Digest || c.state == stateNotFound || c.state == stateFailed && c.repairable
	}
	if !g.object.Missing() || slices.ContainsFunc(g.replicas, differs) {
		g.stub = ReadReply{}
	}
}

// Package rpc implements requests between nodes on top of package transport.
//
// To add a message, give it a number in internal/cluster/kind.go and declare an [Endpoint] in the
// package that serves it:
//
//	var countEndpoint = rpc.Endpoint[countRequest, countResponse]{
//		Kind: cluster.KindCount, Data: rpc.NoObjects,
//		Request: rpc.JSON[countRequest](), Response: rpc.JSON[countResponse](),
//	}
//
//	func (c *Counter) Register(s *rpc.Server) { countEndpoint.Handle(s, c.serveCount) }
//
// Package node calls Register while it builds the node. The component then sends requests with
// [Endpoint.Call] or [Endpoint.Broadcast], through the [Client.Call] function that it was given.
//
// The [Server] enforces what an endpoint declares: which nodes may call it ([Access]), and whether
// a stale store may take part in it ([DataUse]).
package rpc

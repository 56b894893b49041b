// Package certs makes, reads and judges the certificates of a cluster.
//
// A certificate names its holder by a URI, cartwheel://CLUSTER/node/NAME or cartwheel://CLUSTER/client/NAME. Nodes check
// that name and no address, since addresses change. So a client never passes as a node, although one [Authority] signs both.
//
// A node has its certificate, its key and the authorities that it trusts in a [Store]. The store replaces all three at
// once, and only by files that fit each other. An operator has the authority's key in a [Tree] of directories.
package certs

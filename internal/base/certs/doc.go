// Package certs creates, loads and verifies the TLS certificates of a cluster.
//
// A certificate identifies its holder by a URI, cartwheel://CLUSTER/node/NAME or
// cartwheel://CLUSTER/client/NAME. Nodes verify that URI instead of the peer's address, because
// addresses change. The role in the URI keeps a client from posing as a node, although the same
// [Authority] signs both certificates.
//
// A running node keeps its certificate, its key and its trusted CAs in a [Store]. A reload replaces
// all three at once, and only if the new files are consistent with each other.
//
// The "cartwheel certs" commands use [Init] and [Tree] to manage the operator's directory, which
// also contains the CA's private key.
package certs

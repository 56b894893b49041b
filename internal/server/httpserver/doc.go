// Package httpserver is the connection layer between the network and the HTTP API. [Listener]
// limits the number of client connections and accepts both TLS and plaintext on one port (tls.go).
// [Server] applies timeouts and header limits, and is the place to start reading. [Guard] rejects
// requests that a foreign web page makes through a user's browser, and [Drainer] moves clients to
// other nodes before a shutdown.
//
// Each connection starts on the HTTP fast path (fastpath.go and package fastpath). At its first
// request that the fast path does not support, the connection moves to net/http and stays there.
package httpserver

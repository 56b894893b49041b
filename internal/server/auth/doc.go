// Package auth implements token authentication, authorization, per-client rate limits and the audit
// log for the HTTP API.
//
// A [Token] has a name, a [Role] and optional bucket patterns. Only the hash of its secret is
// stored, in a tokens file that [Add] and [Remove] edit. [Token.Allows] is the authorization rule,
// and is a pure function.
//
// Each node has one [Gate], which is the place to start reading. The gate reloads the tokens file,
// gives each request the current [Policy], limits each client's request rate, and writes the audit
// log. The package knows nothing about routes or other nodes: the node that receives a request
// authorizes it alone.
package auth

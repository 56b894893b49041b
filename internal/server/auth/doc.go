// Package auth decides who may do what.
//
// A [Token] has a name, a [Role], and perhaps patterns of buckets. Only its hash is kept, in a file that [Add] and
// [Remove] edit. [Token.Allows] is the rule, a pure function.
//
// A node has one [Gate]. It follows the file, hands each request the [Policy] of that moment, limits the rate of each
// client, and writes the audit log. The package knows nothing of routes, nor of other nodes: the node that a client
// reaches decides alone.
package auth

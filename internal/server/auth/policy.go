package auth

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"cartwheel/internal/base/stabletext"
)

// Mode determines how a node handles a request that no token allows.
type Mode string

// These are the values of the setting `auth`.
const (
	Off     Mode = "off"     // tokens are not checked
	Observe Mode = "observe" // the request is served, but recorded
	Require Mode = "require" // the request is refused
)

// Settings are the options that an operator can change while a node is running.
type Settings struct {
	Mode   Mode
	Tokens string // path of the tokens file; not read if Mode is Off
	Rate   int    // requests per second for each client; 0 means unlimited
}

// Policy is an immutable snapshot of the settings and the tokens.
type Policy struct {
	Settings
	byHash map[[sha256.Size]byte]*Token
	byName map[string]*Token
	digest string
}

func newPolicy(s Settings, tokens []Token) *Policy {
	p := &Policy{Settings: s, byHash: map[[sha256.Size]byte]*Token{}, byName: map[string]*Token{}}
	for _, t := range tokens {
		p.byHash[t.hash], p.byName[t.Name] = &t, &t
	}
	if s.Mode != Off {
		p.digest = Digest(tokens)
	}
	return p
}

// BySecret returns the token with the given secret, or nil. The lookup does not take constant time,
// but its timing can reveal only hashes, from which no secret can be derived.
func (p *Policy) BySecret(secret string) *Token { return p.byHash[hashSecret(secret)] }

// ByName returns the token with the given name, or nil. Use it only for a name that a client
// certificate has proved.
func (p *Policy) ByName(name string) *Token { return p.byName[name] }

// Digest returns a short fingerprint of a set of tokens. It does not depend on their order, or on
// the comments and line endings of their file.
func Digest(tokens []Token) string {
	var lines []string
	for _, t := range tokens {
		line := stabletext.Format("%s %s %q %x\n", t.Name, t.Role, slices.Sorted(slices.Values(t.Patterns())), t.hash)
		lines = append(lines, string(line))
	}
	slices.Sort(lines)
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Append(nil, lines)))
}

// Client identifies the sender of a request.
type Client struct {
	Name    string // name of the client's token; empty if it has none
	Address string // without the port
}

// sharedAddress replaces a client's address in an entry that several addresses share.
const sharedAddress = "others"

// clientEntry returns a client's entry in a table, and creates the entry if necessary. Once the
// table has maxEntries entries, new anonymous clients share one entry, and new clients with a token
// share one entry per token. Anonymous clients therefore cannot crowd out authenticated ones.
func clientEntry[T any](table map[Client]*T, c Client, maxEntries int) *T {
	if table[c] == nil && len(table) >= maxEntries {
		c.Address = sharedAddress
	}
	if table[c] == nil {
		table[c] = new(T)
	}
	return table[c]
}

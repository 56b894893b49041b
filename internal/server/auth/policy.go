package auth

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// Mode says what becomes of a request that no token allows.
type Mode string

// The modes.
const (
	Off     Mode = "off"     // nobody looks at tokens
	Observe Mode = "observe" // the request is served, and counted
	Require Mode = "require" // the request is refused
)

// Settings are what an operator may change while a node runs.
type Settings struct {
	Mode   Mode
	Tokens string // the file; not read if Mode is Off
	Rate   int    // requests per second of one client; 0: any number
}

// Policy is the settings and the tokens of one moment. It never changes.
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

// BySecret returns the token with a secret, or nil. Its time tells about hashes at most, and they lead to no secret.
func (p *Policy) BySecret(secret string) *Token { return p.byHash[hashOf(secret)] }

// ByName returns the token of a client that has proved its name by a certificate, or nil.
func (p *Policy) ByName(name string) *Token { return p.byName[name] }

// Digest is the same for files with the same tokens, whatever their order, comments and line ends.
func Digest(tokens []Token) string {
	var lines []string
	for _, t := range tokens {
		lines = append(lines, fmt.Sprintf("%s %s %q %x\n", t.Name, t.Role, slices.Sorted(slices.Values(t.Patterns())), t.hash))
	}
	slices.Sort(lines)
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Append(nil, lines)))
}

// Client is who has sent a request.
type Client struct {
	Name    string // of its token; empty without one
	Address string // without a port
}

// others is the address of all clients that find no room in a table.
const others = "others"

// entry returns a client's entry in a table, which it makes if need be. If the table has most entries, new clients
// without a token share one, and those with a token share that of their name. So strangers crowd nobody out.
func entry[T any](table map[Client]*T, c Client, most int) *T {
	if table[c] == nil && len(table) >= most {
		c.Address = others
	}
	if table[c] == nil {
		table[c] = new(T)
	}
	return table[c]
}

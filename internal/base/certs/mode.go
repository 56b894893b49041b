package certs

import (
	"fmt"
	"strings"
)

// Mode says whether a node uses TLS. It applies to both the HTTP port and the peer port.
type Mode string

// The modes, in the order in which a running cluster goes through them to enable TLS.
const (
	Plain   Mode = "plain"   // no TLS
	Prefer  Mode = "prefer"  // TLS where the other side supports it; plaintext is still accepted
	Require Mode = "require" // TLS only
)

// ParseMode parses the value of the tls setting. An empty value gives the empty Mode, which selects
// the default.
func ParseMode(word string) (Mode, error) {
	switch m := Mode(strings.ToLower(strings.TrimSpace(word))); m {
	case "", Plain, Prefer, Require:
		return m, nil
	}
	return "", fmt.Errorf("tls %q: use plain, prefer or require", word)
}

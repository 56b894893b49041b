package certs

import (
	"fmt"
	"strings"
)

// Mode says whether a node speaks TLS, on both of its ports.
type Mode string

// The modes, in the order in which a running cluster passes them.
const (
	Plain   Mode = "plain"   // no TLS
	Prefer  Mode = "prefer"  // TLS with all who speak it; this keeps nobody out
	Require Mode = "require" // nothing but TLS
)

// ParseMode returns the mode that a setting names. An empty word gives the empty mode, which stands for the default.
func ParseMode(word string) (Mode, error) {
	switch m := Mode(strings.ToLower(strings.TrimSpace(word))); m {
	case "", Plain, Prefer, Require:
		return m, nil
	}
	return "", fmt.Errorf("tls %q: use plain, prefer or require", word)
}

package config

import "testing"

// CARTWHEEL_CERT and CARTWHEEL_TOKEN resemble settings, but a shell that has them set must still be
// able to start a node.
func TestClientVariablesAreIgnored(t *testing.T) {
	for _, name := range []string{"CA", "TOKEN", "TOKEN_FILE", "CERT", "CERT_KEY"} {
		if given, idle, err := readEnvironment([]string{Prefix + name + "=x"}); len(given)+len(idle) > 0 || err != nil {
			t.Errorf("%s: given %v, idle %v, %v", name, given, idle, err)
		}
	}
}

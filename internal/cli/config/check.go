package config

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"cartwheel/internal/base/certs"
	"cartwheel/node"
)

// Check finds all mistakes of a configuration file, which holds data; its error has a line for each. missing are the
// flags that a node needs beside the file, idle its settings that have no effect.
func Check(path string, data []byte) (missing, idle []string, err error) {
	f, from := newFlags(), origins{}
	given, idle, mistakes := parseFile(path, data)
	mistyped := given.fill(f, from)
	for _, name := range []string{"name", "data"} {
		if !f.Changed(name) {
			missing = append(missing, "--"+name)
			_ = f.Set(name, "any") // a text
		}
	}
	cfg, err := nodeConfig(values{f}, io.Discard)
	if err != nil && !f.Changed("insecure") {
		_ = f.Set("insecure", "true")
		_, trusted := nodeConfig(values{f}, io.Discard)
		if trusted == nil || trusted.Error() != err.Error() {
			missing, err = append(missing, lackToListen(cfg)), trusted
		}
	}
	return missing, idle, errors.Join(mistakes, mistyped, from.name(err))
}

// lackToListen names what a node lacks that may not listen beyond loopback. One that is meant to be secure lacks its tokens.
func lackToListen(given node.Config) string {
	if given.Certs != "" && given.Auth == "" && (given.TLS == "" || given.TLS == certs.Require) {
		return "--tokens (there is no tokens.yaml in " + given.Certs + ")"
	}
	return "--insecure"
}

// examples are values for settings whose default is nothing. Those that a node needs are in force in the example.
var examples = map[string]string{
	"name": "n1", "data": "/var/lib/cartwheel", "advertise": "n1.example.com", "join": "[10.0.0.2:8099, 10.0.0.3:8099]", "zone": "rack-1",
	"allow-host": "[store.example.com]", "drain": "10s", "replace": "n2", "traces": "http://127.0.0.1:4318",
	"cors-origin": `["https://shop.example"]`,
	"tokens":      "/etc/cartwheel/certs/tokens.yaml", "auth": "require", "audit-log": "/var/lib/cartwheel/audit.log",
	"certs": "/etc/cartwheel/certs", "tls": "require", "peer-names": "db-*.example.com", "memory": "2GiB",
	"http-cert": "/etc/cartwheel/https/fullchain.pem", "http-key": "/etc/cartwheel/https/privkey.pem",
}

// Example returns a configuration file with every setting, its default and what it does.
func Example() string {
	var b strings.Builder
	b.WriteString(`# Configuration file for one Cartwheel node. Use it with "cartwheel serve --config FILE", and validate it with
# "cartwheel config check FILE". Each commented-out setting shows its default, or an example if it has no default.
# To change a setting, remove the # and edit the value. Flags and CARTWHEEL_* environment variables override this file.
`)
	newFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden || slices.Contains(idleInFile, flag.Name) {
			return
		}
		value, mark := flag.DefValue, "#"
		if example, ok := examples[flag.Name]; ok {
			value = example
		}
		if flag.Name == "name" || flag.Name == "data" {
			mark = ""
		}
		fmt.Fprintf(&b, "\n# %s\n%s%s: %s\n", flag.Usage, mark, flag.Name, value)
	})
	return b.String()
}

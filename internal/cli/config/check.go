package config

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"cartwheel/node"
)

// Check validates data, the content of the configuration file at path, and the certificates and tokens that it names.
// The error has one line for each problem. missing lists the flags that a node would need in addition to the file,
// and ignored lists the file's settings that have no effect.
func Check(path string, data []byte) (missing, ignored []string, err error) {
	cfg, missing, ignored, err := checkSettings(path, data)
	if err != nil {
		return missing, ignored, err
	}
	return missing, ignored, checkCredentials(cfg.WithDefaults(), !slices.Contains(missing, "--name"))
}

// checkSettings is Check without the other files. It also returns the configuration.
func checkSettings(path string, data []byte) (cfg node.Config, missing, ignored []string, err error) {
	f, from := newFlags(), origins{}
	given, ignored, mistakes := parseFile(path, data)
	typeErrs := given.applyTo(f, from)
	for _, name := range []string{"name", "data"} {
		if !f.Changed(name) {
			missing = append(missing, "--"+name)
			_ = f.Set(name, "any") // a string flag accepts any value
		}
	}
	cfg, err = nodeConfig(flagValues{f}, io.Discard)
	if err != nil && !f.Changed("insecure") {
		_ = f.Set("insecure", "true")
		_, insecureErr := nodeConfig(flagValues{f}, io.Discard)
		if insecureErr == nil || insecureErr.Error() != err.Error() {
			missing, err = append(missing, "--insecure"), insecureErr
		}
	}
	return cfg, missing, ignored, errors.Join(mistakes, typeErrs, from.annotate(err))
}

// exampleValues holds the values that [Example] shows for settings without a default.
var exampleValues = map[string]string{
	"name": "n1", "data": "/var/lib/cartwheel", "advertise": "n1.example.com", "join": "[10.0.0.2:8099, 10.0.0.3:8099]", "zone": "rack-1",
	"allow-host": "[store.example.com]", "drain": "10s", "replace": "n2", "traces": "http://127.0.0.1:4318",
	"cors-origin": `["https://shop.example"]`,
	"tokens":      "/etc/cartwheel/certs/tokens.yaml", "auth": "require", "audit-log": "/var/lib/cartwheel/audit.log",
	"certs": "/etc/cartwheel/certs", "tls": "require", "peer-names": "db-*.example.com", "memory": "2GiB",
	"http-cert": "/etc/cartwheel/https/fullchain.pem", "http-key": "/etc/cartwheel/https/privkey.pem",
}

// Example returns a configuration file that describes every setting and its default. Only the
// required settings are not commented out.
func Example() string {
	var b strings.Builder
	b.WriteString(`# Configuration file for one Cartwheel node. Use it with "cartwheel serve --config FILE", and validate it with
# "cartwheel config check FILE". Each commented-out setting shows its default, or an example if it has no default.
# To change a setting, remove the # and edit the value. Flags and CARTWHEEL_* environment variables override this file.
`)
	newFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden || slices.Contains(flagsOnly, flag.Name) {
			return
		}
		value, mark := flag.DefValue, "#"
		if example, ok := exampleValues[flag.Name]; ok {
			value = example
		}
		if flag.Name == "name" || flag.Name == "data" {
			mark = ""
		}
		fmt.Fprintf(&b, "\n# %s\n%s%s: %s\n", flag.Usage, mark, flag.Name, value)
	})
	return b.String()
}

package bench

import (
	"strings"
	"testing"
	"time"
)

func TestConfigErrors(t *testing.T) {
	two := []string{"http://h:1", "h:2"}
	for _, tc := range []struct {
		name   string
		change func(*Config)
		want   string // part of the error, or "" for no error
	}{
		{"defaults", func(*Config) {}, ""},
		{"no target", func(c *Config) { c.Targets = []string{} }, "0 targets"},
		{"https", func(c *Config) { c.Targets = []string{"https://h:1", "h:2"} }, `either all targets must use https, or none`},
		{"twice", func(c *Config) { c.Targets = []string{"http://h:1", "http://i:1", "h:1/"} }, `the target "h:1/" is listed twice`},
		{"path", func(c *Config) { c.Targets = []string{"http://h:1/x"} }, "use http://HOST:PORT"},
		{"user", func(c *Config) { c.Targets = []string{"http://u:p@h:1"} }, "use http://HOST:PORT"},
		{"empty target", func(c *Config) { c.Targets = []string{""} }, "use http://HOST:PORT"},
		{"slash", func(c *Config) { c.Targets = []string{"http://h:1/"} }, ""},
		{"workload", func(c *Config) { c.Workload = "scan" }, `unknown workload "scan"`},
		{"keys", func(c *Config) { c.Keys = -1 }, "-1"},
		{"distribution", func(c *Config) { c.Distribution = "even" }, `"even"`},
		{"both", func(c *Config) { c.Workload, c.Distribution = "scan", "even" }, `"even"`},
		{"value", func(c *Config) { c.Value = "1k" }, `value size "1k"`},
		{"large value", func(c *Config) { c.Value = "8000001" }, "up to 8000000"},
		{"clients", func(c *Config) { c.Clients = -1 }, "-1 clients"},
		{"rate", func(c *Config) { c.Rate = -1 }, "a rate of -1"},
		{"warm-up", func(c *Config) { c.WarmUp = -1 }, "--warm-up -1ns: choose from 0 to 24h"},
		{"for", func(c *Config) { c.For = time.Millisecond }, "--for 1ms: use a duration from 10ms to 24h"},
		{"timeout", func(c *Config) { c.Timeout = 2 * time.Hour }, "--timeout 2h0m0s"},
		{"prefix", func(c *Config) { c.Prefix = "a b" }, "must not be empty or contain spaces"},
		{"matrix", func(c *Config) { c.Matrix = "r=0" }, "r=0: use a number"},
		{"n", func(c *Config) { c.N = []int{3, 3} }, "n=3: use distinct numbers"},
		{"n too large", func(c *Config) { c.N = []int{17} }, "n=17: use distinct numbers from 1 to 16"},
		{"quorum above n", func(c *Config) { c.N, c.Matrix = []int{3, 5}, "r=4" }, "R=4 is above N=3"},
		{"quorum within the n of its entry", func(c *Config) { c.N, c.Matrix = []int{3, 5}, "default r=4,n=5" }, ""},
		{"n without a configuration", func(c *Config) { c.N, c.Matrix = []int{3, 5}, "r=4,n=5" }, "--matrix has no configuration for N=3"},
		{"n after a keyword", func(c *Config) { c.N, c.Matrix = []int{3}, "default default,n=5" }, "not of the form"},
		{"n missing from --n", func(c *Config) { c.N, c.Matrix = []int{3}, "r=1 r=1,n=5" }, "is for N=5; add 5 to --n"},
		{"staleness", func(c *Config) { c.Staleness = true }, "use at least two nodes"},
		{"staleness with two targets", func(c *Config) { c.Staleness, c.Targets = true, two }, ""},
		{"staleness-for", func(c *Config) { c.StalenessFor = 1 }, "--staleness-for 1ns: choose from 100ms to 24h"},
		{"faults without a controller", func(c *Config) { c.During = []string{"kill"} }, "--local NODES, or --chaos with the URL"},
		{"controller without faults", func(c *Config) { c.Chaos = "http://h:1" }, ""},
		{"controller URL", func(c *Config) { c.Chaos, c.During = "h:1", []string{"kill"} }, "use http://HOST:PORT"},
		{"fault", func(c *Config) { c.Chaos, c.During = "http://h:1", []string{"burn"} }, `unknown fault "burn"; the faults are kill, pause, cut, partition`},
		{"short faults", func(c *Config) { c.Chaos, c.During, c.For = "http://h:1", Faults(), 3*time.Second }, "--for 3s leaves only 333ms for each fault, but a fault needs at least 500ms; set --for to 4.5s or more"},
		{"faults", func(c *Config) { c.Chaos, c.During = "http://h:1", Faults() }, ""},
	} {
		c := Config{}.WithDefaults()
		tc.change(&c)
		err := c.Validate()
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", tc.name, err, tc.want)
		}
	}
	// One error reports all invalid settings together.
	err := Config{Workload: "x", Value: "x", Matrix: "x", Prefix: "/"}.Validate()
	for _, want := range []string{"0 targets", `unknown workload "x"`, `value size "x"`, "0 clients", `--matrix "x"`, `--bucket-prefix "/"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
}

func TestHostPort(t *testing.T) {
	for target, want := range map[string]string{
		"http://h:1": "h:1", "h:1": "h:1", "h": "h:80", "http://[::1]:8098": "[::1]:8098", "http://[::1]": "[::1]:80", "127.0.0.1:8098/": "127.0.0.1:8098",
	} {
		if got, err := hostPort(target); err != nil || got != want {
			t.Errorf("%s: %s, %v, want %s", target, got, err, want)
		}
	}
}

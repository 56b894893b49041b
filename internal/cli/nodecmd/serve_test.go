package nodecmd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestInvalidSettingsNameTheirSource(t *testing.T) {
	for _, tc := range []struct {
		name, variable, value, yaml string
		args                        []string
		want                        string // the message after "cartwheel: "; FILE stands for the file's path
	}{
		{"variable", "CARTWHEEL_WEIGHT", "x", "", nil, `CARTWHEEL_WEIGHT: weight "x": `},
		{"variable, out of range", "CARTWHEEL_WEIGHT", "101", "", nil, "CARTWHEEL_WEIGHT: weight 101: use a number from 1 to 100"},
		{"variable, zero", "CARTWHEEL_N", "0", "", nil, "CARTWHEEL_N: n 0: use at least 1"},
		{"variable, misspelled", "CARTWHEEL_EXPCT", "3", "", nil, "CARTWHEEL_EXPCT is not a known setting; did you mean CARTWHEEL_EXPECT?"},
		{"variable, a word", "CARTWHEEL_LOG_LEVEL", "loud", "", nil, `CARTWHEEL_LOG_LEVEL: log-level "loud": `},
		{"file", "", "", "weight: many", nil, `configuration file FILE, line 1: weight "many": `},
		{"file, a time", "", "", "drain: 10", nil, `configuration file FILE, line 1: drain "10": use a duration such as 10s, or 0`},
		{"file, a word", "", "", "durability: x", nil, `configuration file FILE, line 1: durability "x": `},
		{"file, second mistake", "", "", "weight: 101", []string{"--partitions", "3"}, "configuration file FILE, line 1: weight 101: use a number from 1 to 100; partitions 3: "},
		{"variable beats file", "CARTWHEEL_WEIGHT", "102", "weight: 101", nil, "CARTWHEEL_WEIGHT: weight 102: "},
		{"flag beats both", "CARTWHEEL_WEIGHT", "102", "weight: 101", []string{"--weight", "103"}, "weight 103: "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			args := append([]string{"serve", "--name", "n1", "--data", filepath.Join(dir, "data")}, tc.args...)
			file := filepath.Join(dir, "node.yaml")
			if tc.variable != "" {
				t.Setenv(tc.variable, tc.value)
			}
			if tc.yaml != "" {
				if err := os.WriteFile(file, []byte(tc.yaml+"\n"), 0o600); err != nil {
					t.Fatal(err)
				}
				args = append(args, "--config", file)
			}
			want := strings.ReplaceAll(tc.want, "FILE", file)
			clitest.Run(t, "", args...).Expect(t, tc.name, exit.Usage, "", "cartwheel: "+want)
		})
	}
}

// The fault injection of "dev --chaos" must not appear in the help, and must never be enabled by
// accident.
func TestServeRejectsFaultInjectionOutsideDev(t *testing.T) {
	help := clitest.Run(t, "", "serve", "--help")
	if help.Code != exit.OK || strings.Contains(strings.ToLower(help.Stdout), "chaos") {
		t.Errorf("exit code %d; the help mentions chaos:\n%s", help.Code, help.Stdout)
	}
	for _, fds := range []string{"", "7", "9998,9999", "three,four"} {
		t.Run(fds, func(t *testing.T) {
			t.Setenv("CARTWHEEL_CHAOS_FD", fds)
			data := filepath.Join(t.TempDir(), "data")
			clitest.Run(t, "", "serve", "--name", "n1", "--data", data).Expect(t, fds, exit.Usage, "",
				"cartwheel: CARTWHEEL_CHAOS_FD="+fds+" was not set by \"cartwheel dev --chaos\" and must be unset: ")
			if _, err := os.Stat(data); err == nil {
				t.Error("the node has started")
			}
		})
	}
}

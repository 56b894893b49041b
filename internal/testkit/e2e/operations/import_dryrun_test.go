package operations

import (
	"encoding/json"
	"fmt"
	"strings"

	"cartwheel/internal/testkit/e2e"
)

func testDryRunCommandCreatesTheType(m migration) {
	t := m.t
	e2e.RequireTools(t, "bash")
	for _, invalid := range []string{"a/b", "a\x1b[0m"} {
		m.bucket.Type = invalid
		m.riak.withLock(func() { m.riak.otherTypes = map[string]string{invalid: `"n_val":2`} })
		m.expectImport("--dry-run", 0, "cannot be imported, because the name")
	}

	for name, props := range map[string]string{
		"likes":            `"datatype":"counter","allow_mult":true,"n_val":2,"pw":1`,
		"--locks":          `"consistent":true,"n_val":5`,
		`it's "$HOME" \*!`: `"allow_mult":false,"last_write_wins":true,"r":"all","notfound_ok":false`,
		"я;a+b%41":         `"datatype":"hll","hll_precision":12`,
		"sets":             `"datatype":"set","dw":1`,
	} {
		m.riak.withLock(func() { m.riak.otherTypes = map[string]string{name: props} })
		m.riak.set("likes", "b", "k", riakTyped("counter", "1"))
		runImport := func(flag string) (command string) {
			args := []string{"import", "--from-riak", m.riak.url, "--endpoint", m.HTTPAddr(0), "--type=" + name, flag}
			p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: args})
			if code != 0 {
				t.Fatalf("%q: exit code %d: %s", args, code, p.Stderr.String())
			}
			_, command, _ = strings.Cut(p.Stderr.String(), "with this command:\n")
			return command
		}

		command := runImport("--dry-run")
		if !strings.Contains(command, "--endpoint "+m.HTTPAddr(0)) {
			t.Fatalf("the command %q does not name the cluster", command)
		}
		if problems := lab.RunScript(t, "", e2e.Session{{Commands: command}}, t.TempDir()); len(problems) > 0 {
			t.Fatalf("%s: %q", command, problems)
		}

		var want map[string]any
		if err := json.Unmarshal([]byte("{"+props+"}"), &want); err != nil {
			t.Fatal(err)
		}
		got, err := m.client.TypeProperties(t.Context(), name)
		for property, value := range want {
			if err != nil || fmt.Sprint(got[property]) != fmt.Sprint(value) {
				t.Errorf("%s: %s is %v, want %v: %v", command, property, got[property], value, err)
			}
		}
		if again := runImport("--dry-run") + runImport("--replace"); again != "" {
			t.Errorf("the type exists, but the import advises %s", again)
		}
	}
}

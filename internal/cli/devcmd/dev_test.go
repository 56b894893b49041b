package devcmd

import (
	"slices"
	"strings"
	"testing"
)

// When a node exits, dev prints a restart command on its own line, quoted for a shell.
func TestDevPrintsRestartCommand(t *testing.T) {
	command := []string{"/opt/a b/cartwheel", "serve", "--name", "n2", "--data", "/d/it's/n2", "--http", "127.0.0.1:1", "--join", ""}
	var o devOptions
	want := `'/opt/a b/cartwheel' serve --name n2 --data '/d/it'\''s/n2' --http 127.0.0.1:1 --join ''
  dev does not manage a node that you start this way, so you must stop it yourself`
	if got := o.restartAdvice("n2", command); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	o.Chaos = true
	if got := o.restartAdvice("n2", command); got != "cartwheel chaos start n2" {
		t.Errorf("with the controller: %s", got)
	}
}

// dev passes --default-allow-mult to the nodes only if it differs from the default.
func TestDevPassesOnAllowMult(t *testing.T) {
	cmd := newDevCmd(nil)
	if v := cmd.Flags().Lookup("default-allow-mult").DefValue; v != "true" {
		t.Errorf("default-allow-mult is %s by default", v)
	}
	for _, keep := range []bool{true, false} {
		flags := devOptions{allowMult: keep}.serveFlags()
		if got := slices.Contains(flags, "--default-allow-mult=false"); got == keep {
			t.Errorf("allow_mult %v: %q", keep, flags)
		}
	}
}

func TestDevWithLatencyRestartsNodesThroughTheController(t *testing.T) {
	var o devOptions
	o.Latency, o.Port = "lan", 9000
	const want = "cartwheel chaos start n2 --chaos-url http://127.0.0.1:9009"
	if got := o.restartAdvice("n2", []string{"cartwheel", "serve"}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDevValidatesMemory(t *testing.T) {
	cmd := newDevCmd(nil)
	// The invalid latency is checked later, and keeps dev from starting nodes.
	for memory, want := range map[string]string{"lots": `--memory "lots"`, "1MiB": `--memory "1MiB"`, "512MiB": "--latency"} {
		if err := cmd.ParseFlags([]string{"--memory", memory, "--latency", "invalid"}); err != nil {
			t.Fatal(err)
		}
		if err := cmd.RunE(cmd, nil); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("--memory %s: got %v, want %s", memory, err, want)
		}
	}
}

func TestDevPassesOnMemory(t *testing.T) {
	if flags := strings.Join(devOptions{memory: "512MiB"}.serveFlags(), " "); !strings.Contains(flags, "--memory 512MiB") {
		t.Errorf("the nodes get the flags %s", flags)
	}
}

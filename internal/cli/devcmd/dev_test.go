package devcmd

import (
	"slices"
	"testing"
)

// A death comes with the command that brings the node back, alone and ready to paste.
func TestDevNamesTheRestart(t *testing.T) {
	command := []string{"/opt/a b/cartwheel", "serve", "--name", "n2", "--data", "/d/it's/n2", "--http", "127.0.0.1:1", "--join", ""}
	var o devOptions
	want := `'/opt/a b/cartwheel' serve --name n2 --data '/d/it'\''s/n2' --http 127.0.0.1:1 --join ''
  dev does not manage a node that you start this way, so you must stop it yourself`
	if got := o.restart("n2", command); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	o.Chaos = true
	if got := o.restart("n2", command); got != "cartwheel chaos start n2" {
		t.Errorf("with the control: %s", got)
	}
}

// The nodes are told of the cluster's default only if it is not the program's.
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

func TestDevWithLatencyRestartsNodesThroughTheControl(t *testing.T) {
	var o devOptions
	o.Latency, o.Port = "lan", 9000
	const want = "cartwheel chaos start n2 --chaos-url http://127.0.0.1:9009"
	if got := o.restart("n2", []string{"cartwheel", "serve"}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

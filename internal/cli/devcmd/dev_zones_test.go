package devcmd

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/spf13/pflag"
)

func TestZonesChooseN(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.CopyFS("old", fstest.MapFS{"n1/ring.json": {Data: []byte(`{"version":1,"n":6}`)}}); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"":           "--n-per-zone 3 ",
		"--nodes 7":  "--n-per-zone 3 ",
		"--nodes 4":  "--n-per-zone 2 ",
		"--nodes 5":  "--n 5 ",
		"--n 6":      "--n 6 ",
		"--data new": "--n-per-zone 3 ",
		"--data old": "--n 3 ", // A member ignores the default without a warning.
	} {
		var o devOptions
		f := pflag.NewFlagSet("dev", pflag.ContinueOnError)
		f.IntVar(&o.Zones, "zones", 0, "")
		f.IntVar(&o.Nodes, "nodes", 3, "")
		f.IntVar(&o.n, "n", 3, "")
		f.StringVar(&o.Data, "data", "", "")
		err := errors.Join(f.Parse(strings.Fields("--zones 2 "+args)), o.applyZones(f))
		if got := strings.Join(o.serveFlags(), " "); err != nil || !strings.Contains(got, want) {
			t.Errorf("%q: got %s and %v, want %s", args, got, err, want)
		}
	}
}

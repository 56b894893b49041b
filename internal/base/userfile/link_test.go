package userfile

import (
	"os/exec"
	"path/filepath"
	"testing"
)

func TestResolve(t *testing.T) {
	for setup, want := range map[string]string{
		"":                                  "f",
		"touch f":                           "f",
		"touch t; ln -s t f":                "t",
		"ln -s t f":                         "t",
		`ln -s "$PWD/t" f`:                  "t",
		"mkdir d; ln -s d/l f; ln -s t d/l": "d/t",
		"mkdir -p d/e; ln -s d/e l; ln -s l/../t f": "d/t",
		"ln -s f f":         "",
		"ln -s missing/t f": "",
		"ln -s missing/ f":  "",
	} {
		dir, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Chdir(dir)
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", setup).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", setup, err, out)
		}

		got, err := Resolve("f")
		isWanted := got == want || got == filepath.Join(dir, want)
		if !isWanted || (err != nil) != (want == "") {
			t.Errorf("%s: got %q and %v, want %q", setup, got, err, want)
		}
	}
}

package cgroup

import (
	"slices"
	"testing"
	"testing/fstest"
)

// systemd spells a dash in a name as \x2d, and mountinfo escapes that backslash again.
func TestDirsDecodesTheEscapesOfMountinfo(t *testing.T) {
	root := fstest.MapFS{
		"proc/self/cgroup":    {Data: []byte(`0::/my\x2dbox.scope/node`)},
		"proc/self/mountinfo": {Data: []byte(`46 36 0:42 /my\134x2dbox.scope /my\040groups rw - cgroup2 cgroup2 rw`)},
	}
	if got, want := Dirs(root, "pids"), []string{"/my groups/node", "/my groups"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

package devcluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A restart runs the members of the newest ring, and a new node gets a name that was never used.
func TestStoredMembers(t *testing.T) {
	cfg := Config{Nodes: 3, Port: 8098, Data: t.TempDir()}
	store := func(name, ring string) {
		t.Helper()
		dir := filepath.Join(cfg.Data, name)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{"cartwheel.json": `{"node":"id-` + name + `"}`, "ring.json": ring} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	store("n1", `{"version":1,"members":[{"uuid":"id-n1","name":"n1"}]}`)
	if members, _ := cfg.storedMembers(); members != nil {
		t.Errorf("the bootstrap ring overrides --nodes: %+v", members)
	}
	// n1 has left, n3 is force-removed, the ring of n4 is corrupt, and the directory of n5 is lost.
	store("n2", `{"version":9,"members":[{"uuid":"id-n2","name":"n2"},{"uuid":"id-n3","name":"n3","dead":true},
		{"uuid":"id-n4","name":"n4"},{"uuid":"id-n5","name":"n5"}]}`)
	store("n3", `{"version":4}`)
	store("n4", `{"vers`)
	members, gone := cfg.storedMembers()
	if len(members) != 2 || members[0].name != "n2" || members[1].name != "n4" || gone != 3 {
		t.Fatalf("%+v, with %d retired slots", members, gone)
	}
	if got := strings.Join(cfg.commandLine(members[1]), " "); !strings.HasSuffix(got, "--join 127.0.0.1:8109,127.0.0.1:8129") {
		t.Error(got)
	}
}

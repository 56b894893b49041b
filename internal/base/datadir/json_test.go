package datadir

import (
	"errors"
	"io/fs"
	"testing"
)

func TestLoadJSONDistinguishesMissingAndCorruptFiles(t *testing.T) {
	type state struct{ A, B int }
	dir, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := errors.Join(SaveJSON(dir, "good", state{1, 2}), dir.Save("corrupt", []byte(`{"A":1,"B":"x"}`))); err != nil {
		t.Fatal(err)
	}
	if data, _ := dir.Load("good"); string(data) != "{\"A\":1,\"B\":2}\n" {
		t.Errorf("saved %q", data)
	}
	for _, c := range []struct {
		name    string
		want    state
		wantErr error
	}{{"good", state{1, 2}, nil}, {"missing", state{}, fs.ErrNotExist}, {"corrupt", state{}, ErrDamaged}} {
		if got, err := LoadJSON[state](dir, c.name); got != c.want || !errors.Is(err, c.wantErr) {
			t.Errorf("%s: got %v, %v, want %v, %v", c.name, got, err, c.want, c.wantErr)
		}
	}
}

package datacmd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCursorFileKeepsItsMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cursor")
	f := cursorFile{path: path, latest: "new"}
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, 0o640), f.save()); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o640 || info.Size() == 0 {
		t.Errorf("the saved file is %v, with the error %v", info, err)
	}
}

package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io/fs"
	"os"
	"path"
	"testing"
	"testing/fstest"
)

func TestOnlyExecutableFilesStayExecutable(t *testing.T) {
	want := map[string]fs.FileMode{"run.sh": 0o755, "common.sh": 0o644}
	staged := fstest.MapFS{}
	for name, mode := range want {
		staged["archive/usr/local/share/"+name] = &fstest.MapFile{Mode: mode & 0o700}
		staged["package/usr/share/"+name] = &fstest.MapFile{Mode: mode & 0o700}
	}
	r := release{stage: t.TempDir()}
	if err := os.CopyFS(r.stage, staged); err != nil {
		t.Fatal(err)
	}

	contents, err := r.packageContents()
	if err != nil {
		t.Fatal(err)
	}
	packaged := map[string]fs.FileMode{}
	for _, file := range contents {
		packaged[path.Base(file.Destination)] = file.FileInfo.Mode
	}

	var compressed bytes.Buffer
	if _, err := r.writeArchive(&compressed); err != nil {
		t.Fatal(err)
	}
	plain, err := gzip.NewReader(&compressed)
	if err != nil {
		t.Fatal(err)
	}
	archive := tar.NewReader(plain)
	for range want {
		header, err := archive.Next()
		if err != nil {
			t.Fatal(err)
		}
		if name := path.Base(header.Name); fs.FileMode(header.Mode) != want[name] || packaged[name] != want[name] {
			t.Errorf("%s has the mode %o in the archive and %o in the packages, want %o", name, header.Mode, packaged[name], want[name])
		}
	}
}

package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// writeArchive writes what belongs below /usr/local. It has no entries for directories, as tar would give their modes to
// those of the machine.
func (r release) writeArchive(w io.Writer) (string, error) {
	top := "cartwheel_" + r.version + "_linux_" + r.arch
	tree := os.DirFS(filepath.Join(r.stage, "archive/usr/local"))
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		header := tar.Header{Name: path.Join(top, name), Size: int64(len(data)), Mode: int64(modeOf(name, entry)), ModTime: r.time}
		if err := archive.WriteHeader(&header); err != nil {
			return err
		}
		_, err = archive.Write(data)
		return err
	})
	return top + ".tar.gz", errors.Join(err, archive.Close(), compressed.Close())
}

// modeOf returns the mode of a name below the prefix, whatever the builder's umask is.
func modeOf(name string, entry fs.DirEntry) fs.FileMode {
	if entry.IsDir() || path.Dir(name) == "bin" {
		return 0o755
	}
	return 0o644
}

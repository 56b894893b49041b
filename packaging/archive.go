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

// writeArchive writes a tar.gz archive of the files that belong below /usr/local, and returns the
// archive's file name. The archive has no directory entries, because tar would apply their modes to
// the existing directories of the target machine.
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
		header := tar.Header{Name: path.Join(top, name), Size: int64(len(data)), Mode: int64(fileMode(name, entry)), ModTime: r.time}
		if err := archive.WriteHeader(&header); err != nil {
			return err
		}
		_, err = archive.Write(data)
		return err
	})
	return top + ".tar.gz", errors.Join(err, archive.Close(), compressed.Close())
}

// fileMode returns the mode of a file or directory below the installation prefix, independently of
// the builder's umask.
func fileMode(name string, entry fs.DirEntry) fs.FileMode {
	if entry.IsDir() || path.Dir(name) == "bin" {
		return 0o755
	}
	return 0o644
}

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
		mode, err := fileMode(entry)
		if err != nil {
			return err
		}
		header := tar.Header{Name: path.Join(top, name), Size: int64(len(data)), Mode: int64(mode), ModTime: r.time}
		if err := archive.WriteHeader(&header); err != nil {
			return err
		}
		_, err = archive.Write(data)
		return err
	})
	return top + ".tar.gz", errors.Join(err, archive.Close(), compressed.Close())
}

// fileMode returns the mode with which a staged file is packaged. An executable file stays executable, and the
// builder's umask has no effect.
func fileMode(entry fs.DirEntry) (fs.FileMode, error) {
	info, err := entry.Info()
	if err == nil && info.Mode()&0o100 != 0 {
		return 0o755, nil
	}
	return 0o644, err
}

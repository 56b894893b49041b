package main

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// writeNPMArchive writes the files that "npm pack" would select, and returns the archive's name.
func writeNPMArchive(w io.Writer, source fs.FS) (string, error) {
	text, err := fs.ReadFile(source, "package.json")
	if err != nil {
		return "", err
	}
	var manifest struct {
		Name, Version string
		Files         []string
	}
	if err := json.Unmarshal(text, &manifest); err != nil {
		return "", fmt.Errorf("parse package.json: %w", err)
	}
	files, err := readFiles(source, append(manifest.Files, "package.json", "README.md", "LICENSE")...)
	if err != nil {
		return "", err
	}
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, f := range files {
		header := tar.Header{Name: "package/" + f.name, Mode: 0o644, Size: int64(len(f.content)), ModTime: archiveTime}
		if err := archive.WriteHeader(&header); err != nil {
			return "", err
		}
		if _, err := archive.Write(f.content); err != nil {
			return "", err
		}
	}
	return manifest.Name + "-" + manifest.Version + ".tgz", errors.Join(archive.Close(), compressed.Close())
}

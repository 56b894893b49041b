package main

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"
)

const wheelTag = "py3-none-any"

// writeWheel writes the package in Python's binary distribution format, and returns the wheel's name.
func writeWheel(w io.Writer, source fs.FS) (string, error) {
	files, err := readFiles(source, "pyproject.toml", "README.md", "LICENSE", "src/cartwheel")
	if err != nil {
		return "", err
	}
	manifest, readme, license, files := files[0].content, files[1].content, files[2].content, files[3:]
	project, err := parseProject(string(manifest))
	if err != nil {
		return "", err
	}
	for i := range files {
		files[i].name = strings.TrimPrefix(files[i].name, "src/")
	}
	release := strings.ReplaceAll(project["name"], "-", "_") + "-" + project["version"]
	info := release + ".dist-info/"
	metadata := fmt.Appendf(nil,
		"Metadata-Version: 2.1\nName: %s\nVersion: %s\nSummary: %s\nRequires-Python: %s\nDescription-Content-Type: text/markdown\n\n%s",
		project["name"], project["version"], project["description"], project["requires-python"], readme)
	files = append(files, file{info + "LICENSE", license}, file{info + "METADATA", metadata},
		file{info + "WHEEL", []byte("Wheel-Version: 1.0\nGenerator: clientpack\nRoot-Is-Purelib: true\nTag: " + wheelTag + "\n")})

	archive := zip.NewWriter(w)
	for _, f := range append(files, listChecksums(info+"RECORD", files)) {
		header := zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: archiveTime}
		header.SetMode(0o644)
		entry, err := archive.CreateHeader(&header)
		if err != nil {
			return "", err
		}
		if _, err := entry.Write(f.content); err != nil {
			return "", err
		}
	}
	return release + "-" + wheelTag + ".whl", archive.Close()
}

var projectField = regexp.MustCompile(`^(name|version|description|readme|requires-python) = "([^"\\]+)"$`)

// parseProject returns the table "project" of pyproject.toml. It rejects each field that the wheel would lack.
func parseProject(manifest string) (map[string]string, error) {
	project := map[string]string{}
	inProject := false
	for line := range strings.Lines(manifest) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			inProject = strings.HasPrefix(line, "[project")
		}
		if !inProject || line == "[project]" || line == "" || line[0] == '#' {
			continue
		}
		field := projectField.FindStringSubmatch(line)
		if field == nil {
			return nil, fmt.Errorf("pyproject.toml has the unsupported line %q; add its field to clientpack", line)
		}
		project[field[1]] = field[2]
	}
	return project, nil
}

// listChecksums returns the wheel's RECORD file, which also lists itself.
func listChecksums(name string, files []file) file {
	var record []byte
	for _, f := range files {
		sum := sha256.Sum256(f.content)
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", f.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(f.content))
	}
	return file{name, fmt.Appendf(record, "%s,,\n", name)}
}

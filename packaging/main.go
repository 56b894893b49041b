// Command packaging builds the archive, the .deb and the .rpm from the files that "make install"
// has staged in a directory. The output is reproducible, because every timestamp is the commit time
// and every file is owned by root.
//
// The command is a separate module, so that building Cartwheel does not require nfpm. "make
// package" runs it in this directory.
package main

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// release describes the packages of one version for one architecture.
type release struct {
	version string // in the form that package managers can order
	arch    string // a GOARCH value
	time    time.Time
	stage   string // the directory that contains archive/usr/local and package/usr
}

func main() {
	var r release
	described := flag.String("version", "", "the version of the binary, such as 0.3.0+68e274e")
	seconds := flag.Int64("time", 0, "time of the commit, in seconds since 1970")
	out := flag.String("out", "", "directory for the files")
	flag.StringVar(&r.arch, "arch", "", "GOARCH of the binary")
	flag.StringVar(&r.stage, "stage", "", "directory with the installed files")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()
	r.version = packageVersion(*described, r.time)
	if err := r.writeAll(*out); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

// writeAll writes the archive, both packages and SHA256SUMS to dir.
func (r release) writeAll(dir string) error {
	var sums []byte
	for _, write := range []func(io.Writer) (name string, err error){r.writeArchive, r.writeDeb, r.writeRPM} {
		var content bytes.Buffer
		name, err := write(&content)
		if err != nil {
			return fmt.Errorf("make %s: %w", name, err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), content.Bytes(), 0o644); err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(content.Bytes()), name)
	}
	return os.WriteFile(filepath.Join(dir, "SHA256SUMS"), sums, 0o644)
}

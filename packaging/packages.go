package main

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

func (r release) writeDeb(w io.Writer) (string, error) { return r.writePackage(w, deb.Default) }
func (r release) writeRPM(w io.Writer) (string, error) { return r.writePackage(w, rpm.DefaultRPM) }

// writePackage writes the .deb or .rpm package, depending on format, and returns its conventional
// file name. It reads the installation scripts from the working directory.
func (r release) writePackage(w io.Writer, format nfpm.Packager) (name string, err error) {
	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "cartwheel", Arch: r.arch, Version: r.version, VersionSchema: "none", MTime: r.time,
		Section: "database", Priority: "optional", License: "Apache-2.0", Maintainer: "The Cartwheel authors",
		Description: "Distributed key-value store that stays writable while machines fail",
	})
	info.RPM.BuildHost = "localhost"
	info.Scripts = nfpm.Scripts{PostInstall: "postinstall.sh", PreRemove: "preremove.sh", PostRemove: "postremove.sh"}
	name = format.ConventionalFileName(info)
	if info.Contents, err = r.packageContents(); err != nil {
		return name, err
	}
	return name, format.Package(info, w)
}

// packageContents lists the files and directories that the package owns. Removing the package
// deletes them, so the list must not include the data directory.
func (r release) packageContents() (list files.Contents, err error) {
	add := func(kind, from, to string, mode fs.FileMode) {
		info := &files.ContentFileInfo{Mode: mode, MTime: r.time}
		list = append(list, &files.Content{Type: kind, Source: from, Destination: to, FileInfo: info})
	}
	usr := filepath.Join(r.stage, "package/usr")
	add(files.TypeDir, "", "/etc/cartwheel", 0o755)
	add(files.TypeConfigNoReplace, filepath.Join(usr, "share/cartwheel/cartwheel.yaml"), "/etc/cartwheel/cartwheel.yaml", 0o644)
	err = fs.WalkDir(os.DirFS(usr), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !entry.IsDir():
			mode, err := fileMode(entry)
			if err != nil {
				return err
			}
			add(files.TypeFile, filepath.Join(usr, name), "/usr/"+name, mode)
		// The other directories belong to the system.
		case strings.Contains(name, "cartwheel"):
			add(files.TypeDir, "", "/usr/"+name, 0o755)
		}
		return nil
	})
	return list, err
}

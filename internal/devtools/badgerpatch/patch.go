package main

import (
	"bytes"
	"fmt"
	"slices"
)

// patch is one change to Badger's behaviour.
type patch struct {
	name   string
	reason string   // what goes wrong without the patch
	tests  []string // tests of package storage; the first one fails without the patch
	needs  []string // all earlier patches without which this patch does not compile
	edits  []edit
}

// edit replaces a text in a source file of Badger.
type edit struct {
	file     string // relative to the module's root, with slashes
	old, new string // old must occur exactly once
}

// patches are applied in this order.
var patches = slices.Concat(failurePatches, logPatches, corruptionPatches, unreadablePatches, deletePatches, resourcePatches, pagingPatches, speedups, ingestPatches)

// marker adds the method by which storage.Patched recognizes the patched copy.
var marker = patch{name: "marker", edits: []edit{{"db.go", "func (db *DB) IsClosed() bool {\n", `func (db *DB) Patched() {}

func (db *DB) IsClosed() bool {
`}}}

// patchesWithout returns all patches except the named one and those that need it.
func patchesWithout(name string) ([]patch, error) {
	kept := slices.DeleteFunc(slices.Clone(patches), func(p patch) bool { return p.name == name || slices.Contains(p.needs, name) })
	if len(kept) == len(patches) {
		return nil, fmt.Errorf("there is no patch named %q; docs/design/badger-patches.md lists the names", name)
	}
	return kept, nil
}

// modifiedNotice ends each changed file, as Badger's licence requires.
const modifiedNotice = "\n// This file was modified by Cartwheel's Badger patches (internal/devtools/badgerpatch).\n"

// applyPatches patches the files in place, and returns the names of the files that it changed.
func applyPatches(files map[string][]byte, list []patch) (changed []string, err error) {
	for _, p := range append([]patch{marker}, list...) {
		for _, e := range p.edits {
			if n := bytes.Count(files[e.file], []byte(e.old)); n != 1 {
				return nil, fmt.Errorf("the patch %s does not apply to %s: the text to replace occurs %d times instead of once. "+
					"If you have upgraded Badger, update the patch in internal/devtools/badgerpatch. The patch expects this text:\n%s", p.name, e.file, n, e.old)
			}
			files[e.file] = bytes.Replace(files[e.file], []byte(e.old), []byte(e.new), 1)
			if !slices.Contains(changed, e.file) {
				changed = append(changed, e.file)
				files[e.file] = append(files[e.file], modifiedNotice...)
			}
		}
	}
	return changed, nil
}

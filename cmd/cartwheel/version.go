package main

import (
	_ "embed"
	"regexp"
	"runtime/debug"
	"strings"
)

// versionFile holds the version number of this source tree. The Makefile reads the same file.
//
//go:embed version.txt
var versionFile string

// version is what the binary reports: the version number, followed by "+" and the commit if that is known. The Makefile
// sets it with -ldflags "-X main.version=...".
var version string

func init() {
	if version != "" {
		return
	}
	var module debug.Module
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main
	}
	version = versionFromBuildInfo(strings.TrimSpace(versionFile), module)
}

// pseudoVersion matches the end of the module version that the go command derives from an untagged commit.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{7})[0-9a-f]{5}(?:\+(dirty))?$`)

// versionFromBuildInfo returns the version of a binary that was built without the Makefile, in the
// form that the Makefile uses. That is number, followed by "+" and the commit if the module's
// version names one.
func versionFromBuildInfo(number string, module debug.Module) string {
	if module.Replace != nil {
		module = *module.Replace
	}
	match := pseudoVersion.FindStringSubmatch(module.Version)
	if match == nil {
		return number
	}
	return strings.TrimSuffix(number+"+"+match[1]+"-"+match[2], "-")
}

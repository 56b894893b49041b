package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"cartwheel/internal/monitor/health"
	"cartwheel/node"

	"github.com/spf13/cobra"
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
	version = builtVersion(strings.TrimSpace(versionFile), module)
}

// pseudoVersion matches the end of the module version that the go command derives from an untagged commit.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{7})[0-9a-f]{5}(?:\+(dirty))?$`)

// builtVersion returns the version of a binary that was built without the Makefile, in the form that the Makefile uses.
func builtVersion(number string, module debug.Module) string {
	if module.Replace != nil {
		module = *module.Replace
	}
	match := pseudoVersion.FindStringSubmatch(module.Version)
	if match == nil {
		return number
	}
	return strings.TrimSuffix(number+"+"+match[1]+"-"+match[2], "-")
}

// unpatchedWarning returns a line of warning if this binary lacks the Badger patches, and otherwise "".
func unpatchedWarning() string {
	if node.Patched() {
		return ""
	}
	return "warning: this binary " + health.UnpatchedRisk + "; " + health.UnpatchedAdvice + "\n"
}

func newVersionCmd() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of this binary and of its data formats",
		Args:  arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, formats := cmd.OutOrStdout(), node.Formats()
			if asJSON {
				return printJSON(out, map[string]any{
					"version": version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
					"protocol": formats.Protocol, "disk_format": formats.Disk, "ring_format": formats.Ring, "downgrade_to": health.FirstVersion,
					"badger_patches": node.Patched(),
				})
			}
			_, err := fmt.Fprintf(out, "cartwheel %s\ngo: %s %s/%s\nprotocol between nodes: %d\ndisk format: %d\nring format: up to %d\n"+
				"oldest compatible version: %s (run \"cartwheel status\" to see whether a cluster can downgrade to it)\n%s",
				version, runtime.Version(), runtime.GOOS, runtime.GOARCH, formats.Protocol, formats.Disk, formats.Ring,
				health.VersionNumber(health.FirstVersion), unpatchedWarning())
			return err
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

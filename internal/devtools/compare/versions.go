package main

import (
	"slices"
	"strings"
)

// listVersions returns the names and versions for the title of a chart, without the commits.
func listVersions(systems []SystemReport) string {
	tidy := strings.NewReplacer("cartwheel", "Cartwheel", "Version: ", "")

	var versions []string
	for _, s := range systems {
		version, _, _ := strings.Cut(tidy.Replace(s.Version), "+")
		if !slices.Contains(versions, version) {
			versions = append(versions, version)
		}
	}
	return strings.Join(versions, ", ")
}

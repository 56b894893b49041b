package main

import (
	"regexp"
	"time"
)

var (
	// tagged is a tag's numbers, its pre-release, and what git adds for later commits and changed files.
	tagged  = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-((?:alpha|beta|rc)[.\d]*))?(?:[-+](.+))?$`)
	refused = regexp.MustCompile(`[^A-Za-z0-9]+`)
)

// packageVersion returns a version by which dpkg and rpm take a later commit for an upgrade. Hashes have no order, so the
// commit's time stands before them.
func packageVersion(described string, committed time.Time) string {
	version, rest := "0.0.0", described
	if m := tagged.FindStringSubmatch(described); m != nil {
		version, rest = m[1], m[3]
		if m[2] != "" {
			version += "~" + m[2]
		}
	}
	if rest == "" {
		return version
	}
	return version + "+" + committed.Format("20060102150405") + "." + refused.ReplaceAllString(rest, ".")
}

package main

import (
	"regexp"
	"time"
)

var (
	// tagPattern captures a tag's version number, its pre-release, and the suffix that git adds for
	// later commits and uncommitted changes.
	tagPattern          = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-((?:alpha|beta|rc)[.\d]*))?(?:[-+](.+))?$`)
	invalidVersionChars = regexp.MustCompile(`[^A-Za-z0-9]+`)
)

// packageVersion converts a version to a form in which dpkg and rpm treat a later commit as an
// upgrade. Commit hashes have no order, so the commit time precedes the hash.
func packageVersion(described string, committed time.Time) string {
	version, rest := "0.0.0", described
	if m := tagPattern.FindStringSubmatch(described); m != nil {
		version, rest = m[1], m[3]
		if m[2] != "" {
			version += "~" + m[2]
		}
	}
	if rest == "" {
		return version
	}
	return version + "+" + committed.Format("20060102150405") + "." + invalidVersionChars.ReplaceAllString(rest, ".")
}

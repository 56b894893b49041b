package main

import (
	"fmt"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/verdict"
)

// renderVersions says what the members run, and whether they could go back. An older node says neither.
func renderVersions(b *strings.Builder, v *client.Versions, p palette) {
	if v == nil {
		return
	}
	line := "version: " + printable(v.Text)
	if v.Mixed {
		line = p.warn.Sprint("versions differ: " + printable(v.Text))
	}
	fmt.Fprintf(b, "\n%s\ndowngrade to %s: %s\n", line, printable(verdict.VersionNumber(v.Downgrade.To)), downgradeState(v.Downgrade.State))
	for _, reason := range v.Downgrade.Reasons {
		fmt.Fprintf(b, "  %s\n", printable(reason))
	}
}

// downgradeState translates the JSON value of a downgrade's state into words for people.
func downgradeState(state string) string {
	switch state {
	case verdict.DowngradeOpen:
		return "possible"
	case verdict.DowngradeLimited:
		return "possible with restrictions"
	case verdict.DowngradeClosed:
		return "not possible"
	}
	return printable(state)
}

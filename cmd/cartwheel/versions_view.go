package main

import (
	"fmt"
	"strings"

	"cartwheel/client"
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
	fmt.Fprintf(b, "\n%s\ndowngrade to %s: %s\n", line, printable(v.Downgrade.To), printable(v.Downgrade.State))
	for _, reason := range v.Downgrade.Reasons {
		fmt.Fprintf(b, "  %s\n", printable(reason))
	}
}

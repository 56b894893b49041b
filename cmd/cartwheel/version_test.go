package main

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionFromBuildInfo(t *testing.T) {
	const pseudo = "v0.0.0-20261226190000-68e274e01234"
	for _, c := range []struct {
		module debug.Module
		want   string
	}{
		{debug.Module{}, "1.2.3"},
		{debug.Module{Version: "(devel)"}, "1.2.3"},
		{debug.Module{Version: "v1.2.3"}, "1.2.3"},
		{debug.Module{Version: pseudo}, "1.2.3+68e274e"},
		{debug.Module{Version: "v1.2.3-0.20261226190000-68e274e01234+dirty"}, "1.2.3+68e274e-dirty"},
		{debug.Module{Version: "v0.0.0", Replace: &debug.Module{Version: pseudo}}, "1.2.3+68e274e"},
		{debug.Module{Version: "v0.0.0", Replace: &debug.Module{Version: "(devel)"}}, "1.2.3"},
	} {
		if got := versionFromBuildInfo("1.2.3", c.module); got != c.want {
			t.Errorf("%+v: %s, want %s", c.module, got, c.want)
		}
	}
}

// A test binary is built without git information and without the Makefile's linker flag.
func TestVersionIsTheNewestInTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	newest := regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(changelog)
	if number, _, _ := strings.Cut(version, "+"); newest == nil || string(newest[1]) != number {
		t.Errorf("the binary reports the version %q, but the changelog starts with %q", version, newest)
	}
}

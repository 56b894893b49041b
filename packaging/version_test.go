package main

import (
	"os/exec"
	"testing"
	"time"
)

func TestPackageVersion(t *testing.T) {
	for described, want := range map[string]string{
		"0.3.0+68e274e":         "0.3.0+20260102030405.68e274e",
		"0.3.0+68e274e-dirty":   "0.3.0+20260102030405.68e274e.dirty",
		"0.10.0+68e274e":        "0.10.0+20260102030405.68e274e",
		"v1.2.3":                "1.2.3",
		"1.2.3":                 "1.2.3",
		"v1.2.3-rc.1":           "1.2.3~rc.1",
		"v1.2.3-rc1-4-geaa17db": "1.2.3~rc1+20260102030405.4.geaa17db",
		"v1.2.3-dirty":          "1.2.3+20260102030405.dirty",
		"eaa17db":               "0.0.0+20260102030405.eaa17db",
		"team/my_tag":           "0.0.0+20260102030405.team.my.tag",
	} {
		if got := packageVersion(described, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)); got != want {
			t.Errorf("%s: %s, want %s", described, got, want)
		}
	}
}

func TestDpkgOrdersPackageVersions(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skipf("this test needs dpkg: %v", err)
	}

	committed := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ordered := []string{"0.9.0", "0.9.0+86371f3", "v0.10.0-rc.1", "0.10.0", "0.10.0+1234567"}
	for i := range len(ordered) - 1 {
		older := packageVersion(ordered[i], committed)
		newer := packageVersion(ordered[i+1], committed)
		if out, err := exec.Command("dpkg", "--compare-versions", older, "lt", newer).CombinedOutput(); err != nil {
			t.Errorf("dpkg does not order %s before %s: %v %s", older, newer, err, out)
		}
	}
}

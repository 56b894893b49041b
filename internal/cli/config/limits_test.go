package config

import (
	"strings"
	"testing"
)

func TestConfigurationLimits(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"zone: &z " + strings.Repeat("a", 1000) + "\njoin: [" + strings.Repeat("*z,", 1000) + "]", "join is longer than 64 KiB"},
		{"zone: " + strings.Repeat("a", 70_000), "zone is longer than 64 KiB"},
		{strings.Repeat("a: b\n", 1000), "line 101: stopped checking after 100 errors"},
		{"%TAG !a! b\n---\n[]", "%TAG directive"},
		{"name:\u00a0a\ndata: d", "with a plain space after the colon"},
		{strings.Repeat("#", maxConfigBytes+1), "larger than 1 MiB"},
	} {
		if _, _, err := Check("f", []byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.20q: %.200v, want %q", c.text, err, c.want)
		}
	}
}

package main

import (
	"runtime/debug"
	"testing"
)

func TestBuiltVersion(t *testing.T) {
	for _, c := range []struct {
		module debug.Module
		want   string
	}{
		{debug.Module{}, "dev"},
		{debug.Module{Version: "(devel)"}, "dev"},
		{debug.Module{Version: "v1.2.3+dirty"}, "v1.2.3+dirty"},
		{debug.Module{Version: "v0.0.0", Replace: &debug.Module{Version: "v1.2.3"}}, "v1.2.3"},
		{debug.Module{Version: "v0.0.0", Replace: &debug.Module{Version: "(devel)"}}, "dev"},
	} {
		if got := builtVersion(c.module); got != c.want {
			t.Errorf("%+v: %s, want %s", c.module, got, c.want)
		}
	}
}

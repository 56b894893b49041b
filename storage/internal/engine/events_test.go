package engine

import (
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestUnknownBadgerVersionIsReported(t *testing.T) {
	const path = "github.com/dgraph-io/badger/v4"
	for name, c := range map[string]struct {
		module debug.Module
		warns  bool
	}{
		"known version": {debug.Module{Path: path, Version: guardedVersion}, false},
		"other library": {debug.Module{Path: "example.com/other", Version: "v1.0.0"}, false},
		"newer version": {debug.Module{Path: path, Version: "v4.99.0"}, true},
		"fork":          {debug.Module{Path: path, Version: guardedVersion, Replace: &debug.Module{Path: "example.com/fork", Version: guardedVersion}}, true},
	} {
		var log strings.Builder
		logUnpatched(slog.New(slog.NewTextHandler(&log, nil)), &debug.BuildInfo{Deps: []*debug.Module{&c.module}})
		if strings.Contains(log.String(), "level=WARN") != c.warns {
			t.Errorf("%s: want a warning: %t, got %s", name, c.warns, &log)
		}
	}
}

func TestGuardsKnowTheRequiredBadgerVersion(t *testing.T) {
	goMod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(goMod), "/badger/v4 "+guardedVersion+"\n") {
		t.Error("go.mod requires another version of Badger; check the guards against it, and then update guardedVersion")
	}
}

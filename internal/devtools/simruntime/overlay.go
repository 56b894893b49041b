package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

var (
	//go:embed added/runtime.txt
	addedToRuntime string
	//go:embed added/maps.txt
	addedToMaps string
	//go:embed added/sim_test.txt
	addedToSimulation string
)

// overlay is the content of the file that the go command's flag -overlay names.
type overlay struct {
	Replace map[string]string // the path of each substitute, by the path of the original
}

// overlaidFiles returns the content of each edited or added file, by its absolute path.
func overlaidFiles(env goEnv, list []edit) (map[string]string, error) {
	source := filepath.Join(env.GOROOT, "src")
	edited, err := applyEdits(os.DirFS(source), list)
	if err != nil {
		return nil, err
	}

	simulation := filepath.Join(filepath.Dir(env.GOMOD), "internal/testkit/sim")
	files := map[string]string{
		filepath.Join(source, "runtime", "sim.go"):  addedToRuntime,
		filepath.Join(source, mapsDir, "sim.go"):    addedToMaps,
		filepath.Join(simulation, "seeded_test.go"): addedToSimulation,
	}
	for name, text := range edited {
		files[filepath.Join(source, name)] = text
	}
	return files, nil
}

// overlayFlag matches the flag in GOFLAGS, with or without the quotes that badgerpatch may add.
var overlayFlag = regexp.MustCompile(`"-overlay=([^"]+)"|-overlay=(\S+)`)

// inheritedOverlay returns the overlay that goFlags selects, or an empty one. A build has only one
// overlay, and with a vendor directory that overlay must also carry the Badger patches.
func inheritedOverlay(goFlags string) (overlay, error) {
	inherited := overlay{Replace: map[string]string{}}
	matches := overlayFlag.FindAllStringSubmatch(goFlags, -1)
	if len(matches) == 0 {
		return inherited, nil
	}

	last := matches[len(matches)-1]
	path := cmp.Or(last[1], last[2])
	data, err := os.ReadFile(path)
	if err != nil {
		return overlay{}, err
	}
	if err := json.Unmarshal(data, &inherited); err != nil {
		return overlay{}, fmt.Errorf("read %s: %w", path, err)
	}
	return inherited, nil
}

// write adds the files to the overlay, stores both in dir, and returns the overlay's path.
func (o overlay) write(dir string, files map[string]string) (string, error) {
	for original, text := range files {
		packageName := filepath.Base(filepath.Dir(original))
		substitute := filepath.Join(dir, packageName+"_"+filepath.Base(original))
		if err := os.WriteFile(substitute, []byte(text), 0o644); err != nil {
			return "", err
		}
		o.Replace[original] = substitute
	}

	data, err := json.Marshal(o)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, data, 0o644)
}

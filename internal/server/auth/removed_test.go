package auth

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestNameOfARemovedTokenStaysRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	add := func(name string) error {
		token, _, err := NewToken(name, Write)
		if err != nil {
			t.Fatal(err)
		}
		return Add(path, token)
	}

	rng := rand.New(rand.NewPCG(1, 2))
	var live, removed []string
	for step := range 40 {
		var err error
		if len(live) == 0 || rng.IntN(2) == 0 {
			live = append(live, "app-"+strconv.Itoa(step))
			err = add(live[len(live)-1])
		} else {
			i := rng.IntN(len(live))
			err = Remove(path, live[i])
			removed = append(removed, live[i])
			live = slices.Delete(live, i, i+1)
		}

		data, readErr := os.ReadFile(path)
		tokens, listErr := List(path)
		if err != nil || readErr != nil || listErr != nil || len(tokens) != len(live) || len(removedNames(data)) != len(removed) {
			t.Fatalf("step %d: %v, %v, %v; want %q and the removed names %q in\n%s", step, err, readErr, listErr, live, removed, data)
		}
		for _, name := range removed {
			if err := add(name); err == nil || !strings.Contains(err.Error(), "has been removed") {
				t.Fatalf("step %d: adding %s again: %v", step, name, err)
			}
		}
	}
}

package largevalues

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestBuildCacheRecipeWithOneNodeDown(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "awk", "gcc", "ccache")
	nodes := lab.StartCluster(t, 3)
	nodes[2].Stop(t, syscall.SIGKILL)

	// The object file has 4 MB, which ccache cannot compress to less than the 2 MB of random bytes.
	dir := t.TempDir()
	random := make([]byte, 2_000_000)
	rand.Read(random)
	e2e.WriteFile(t, filepath.Join(dir, "big.c"), fmt.Sprintf("const char text[] = \"%x\";\n", random))

	addresses := strings.NewReplacer("127.0.0.1:8098", nodes[0].HTTP, "127.0.0.1:8108", nodes[1].HTTP)
	runTranscript(t, addresses.Replace(lab.ReadFile(t, "docs/develop/build-cache.md")), dir)
}

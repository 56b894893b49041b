package bulkcmd_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestLoadFailsIfItsFileShrinks(t *testing.T) {
	var rows strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&rows, "k%d,%s\n", i, strings.Repeat("v", 1000))
	}
	path := filepath.Join(t.TempDir(), "rows.csv")
	if err := os.WriteFile(path, []byte("key,value\n"+rows.String()), 0o600); err != nil {
		t.Fatal(err)
	}

	f := clitest.StartFakeNode(t)
	f.Intercept = func(_ http.ResponseWriter, r *http.Request, _ []byte) bool {
		if r.Method != http.MethodGet {
			if err := os.Truncate(path, 0); err != nil {
				t.Error(err)
			}
		}
		return false
	}

	got := clitest.Run(t, "", "load", "b", path, "--clients", "1")
	if got.Code != exit.Failed || !strings.Contains(got.Stderr, "the file has changed") {
		t.Errorf("%+v", got)
	}
}

func TestLoadOfNothingIsPartial(t *testing.T) {
	clitest.StartFakeNode(t)

	if got := clitest.Run(t, "", "load", "b", "-"); got.Code != exit.Partial || !strings.Contains(got.Stderr, "is empty") {
		t.Errorf("%+v", got)
	}
}

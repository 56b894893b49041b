package securitycmd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/cli"
	"cartwheel/internal/testkit/clitest"
)

func TestTokenCommands(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	token := func(line string) clitest.Result {
		return clitest.Run(t, "", append([]string{"token", "--tokens", file}, strings.Fields(line)...)...)
	}
	made := token("add shop --role Write --buckets carts,t/*")
	if made.Code != 0 || len(strings.Fields(made.Stdout)) != 1 || !strings.Contains(made.Stderr, "created "+file) {
		t.Fatalf("%+v", made)
	}
	token("add shop --role read").Expect(t, "twice", 1, "", "already")
	token("add b").Expect(t, "no role", 2, "", "--role")
	token("add b --role read --buckets=").Expect(t, "no buckets", 2, "", "empty")
	token("remove "+made.Stdout).Expect(t, "the secret as a name", 1, "", `"cwt_..."`)
	token("list").Expect(t, "list", 0, "NAME  ROLE   BUCKETS\nshop  write  default/carts, t/*\n")
	token("remove shop").Expect(t, "remove", 0, "", "every node")
	token("list").Expect(t, "none", 0, "NAME  ROLE  BUCKETS\n")

	if second := token("add reports --role read"); second.Code != 0 || strings.Contains(second.Stderr, "created") {
		t.Errorf("with an existing file: %+v", second)
	}
}

func TestTokenAddMakesItsOutputFilePrivate(t *testing.T) {
	t.Chdir(t.TempDir())
	out, err := os.Create("shop.token")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if err := out.Chmod(0o664); err != nil {
		t.Fatal(err)
	}

	args := strings.Fields("token add shop --role write --tokens tokens.yaml")
	code := cli.Run(t.Context(), "test", args, strings.NewReader(""), out, t.Output())
	info, err := out.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if code != 0 || info.Size() == 0 || info.Mode() != 0o600 {
		t.Errorf("the exit code is %d, and the file has %d bytes and the mode %v", code, info.Size(), info.Mode())
	}
}

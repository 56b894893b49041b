package securitycmd_test

import (
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

func TestTokenCommands(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	token := func(line string) clitest.Result {
		return clitest.Run(t, "", append([]string{"token", "--tokens", file}, strings.Fields(line)...)...)
	}
	made := token("add shop --role Write --buckets carts,t/*")
	if made.Code != 0 || len(strings.Fields(made.Stdout)) != 1 {
		t.Fatalf("%+v", made)
	}
	token("add shop --role read").Expect(t, "twice", 1, "", "already")
	token("add b").Expect(t, "no role", 2, "", "--role")
	token("add b --role read --buckets=").Expect(t, "no buckets", 2, "", "empty")
	token("remove "+made.Stdout).Expect(t, "the secret as a name", 1, "", `"cwt_..."`)
	token("list").Expect(t, "list", 0, "NAME  ROLE   BUCKETS\nshop  write  default/carts, t/*\n")
	token("remove shop").Expect(t, "remove", 0, "", "every node")
	token("list").Expect(t, "none", 0, "NAME  ROLE  BUCKETS\n")
}

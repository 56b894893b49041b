package auth

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func addToken(t *testing.T, path, name string, buckets ...string) string {
	token, secret, err := NewToken(name, Write, buckets...)
	if err == nil {
		err = Add(path, token)
	}
	if err != nil {
		t.Error(err)
	}
	return secret
}

func readString(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

var shop = "- name: shop\n  role: write\n  buckets: [carts]\n  sha256: " + strings.Repeat("ab", 32) + "\n"

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, bucketType, bucket string
		want                        bool
	}{
		{"carts", "", "carts", true}, {"carts", "default", "carts2", false}, {"carts", "default", "Carts", false},
		{"carts", "t", "carts", false}, {"*", "t", "b", false}, {"*/b", "t", "b", true}, {"t*/log-*", "t2", "log-/x", true},
		{"t/b", "default", "t/b", false}, {"t/a/b", "t", "a/b", true}, {"t/a/b", "t/a", "b", false}, {"b", "", "*", false},
	} {
		token, _, err := NewToken("x", Write, c.pattern)
		must(t, err)
		if token.Allows(Read, c.bucketType, c.bucket) != c.want || token.Allows(Admin, c.bucketType, c.bucket) || token.AllowsAll(Read) {
			t.Errorf("wrong permissions for %+v", c)
		}
	}
}

func TestParseToleratesEditorVariations(t *testing.T) {
	clean, err := parseTokensFile([]byte(shop))
	must(t, err)
	var wide []byte
	for _, r := range "\ufeff" + shop {
		wide = binary.LittleEndian.AppendUint16(wide, uint16(r))
	}
	for _, text := range []string{"\ufeff" + shop, string(wide), strings.ReplaceAll(shop, "\n", " \r\n"), "---\n# ours\n" + shop,
		strings.NewReplacer("ab", "AB", "role: write", "Role: WRITE", "carts", "default/carts").Replace(shop)} {
		if f, err := parseTokensFile([]byte(text)); err != nil || Digest(f.tokens) != Digest(clean.tokens) {
			t.Errorf("%q has other tokens: %v", text, err)
		}
	}
}

func TestParseErrorsHaveLineAndNoSecret(t *testing.T) {
	_, secret, err := NewToken("x", Read)
	must(t, err)
	for _, c := range [][3]string{
		{"buckets", "bucket", "line 3: unknown field"}, {"[carts]", "[]", "line 3"}, {"[carts]", "", "line 3"},
		{"carts", "c*s", "line 3"}, {"carts", "*", "line 3"}, {"write", "wirte", "line 2"}, {"  role", "\trole", "line 2"},
		{"shop", secret, "line 1"}, {"write", secret, "line 2"}, {"role", secret, "line 2"}, {"abab", secret, "line 4"},
		{"  role: write\n", "", "line 1: the token has no role"}, {shop, shop + shop, "line 5"}, {shop, shop + "  name: b", "line 5"},
		{shop, "", "empty"}, {shop, secret, "expected a list"}, {shop, shop + "---\n" + shop, "after the list"}, {shop, "- &a [*a]", "line 1"},
	} {
		_, err := parseTokensFile([]byte(strings.Replace(shop, c[0], c[1], 1)))
		if err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), secret[4:]) {
			t.Errorf("%q: %v", c, err)
		}
	}
}

func TestTruncatedFileGrantsNoAccess(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	addToken(t, path, "shop", "carts")
	text := readString(t, path)
	for n := range len(text) - 1 {
		if f, err := parseTokensFile([]byte(text[:n])); err == nil {
			t.Errorf("%q has the tokens %v", text[:n], f.tokens)
		}
	}
}

func TestEditsPreserveOtherTokensCommentsAndMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	must(t, os.WriteFile(path, []byte("# ask Anna\n"+shop), 0o600))
	must(t, os.Chmod(path, 0o640))
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() { addToken(t, path, fmt.Sprint(i), "*/*") })
	}
	wg.Wait()
	must(t, Remove(path, "3"))
	tokens, err := List(path)
	must(t, err)
	info, err := os.Stat(path)
	must(t, err)
	if text := readString(t, path); len(tokens) != 8 || info.Mode() != 0o640 || !strings.Contains(text, "Anna") || Redact(text) != text {
		t.Errorf("%v\n%s", info.Mode(), text)
	}
}

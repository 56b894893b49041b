package certs

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestRenewalAndRotationKeepModes(t *testing.T) {
	t.Chdir(t.TempDir())
	must(Init(".", Plan{Nodes: []Node{{Name: "a"}}}))
	files := []string{"a/node.key", "a/node.crt", "a/ca.crt", "ca/ca.crt", "ca/ca.key"}
	for _, file := range files {
		check(os.Chmod(file, 0o440))
	}
	tree := must(OpenTree("."))

	key := must(os.Stat("a/node.key"))
	must(tree.Issue(IssueRequest{Role: RoleNode, Name: "a", Days: 9, Renew: true}))
	if !os.SameFile(key, must(os.Stat("a/node.key"))) {
		t.Error("the renewal replaced the unchanged key")
	}

	check(tree.AddAuthority())
	must(tree.Issue(IssueRequest{Role: RoleNode, Name: "a", Days: 9, Renew: true, NewKey: true}))
	check(tree.RetireAuthority())
	must(ReadKeyPair("a/node.crt", "a/node.key"))
	for _, file := range files {
		if mode := must(os.Stat(file)).Mode(); mode != 0o440 {
			t.Errorf("%s has the mode %v", file, mode)
		}
	}
}

func TestRenewalLeavesTheTargetOfALinkAlone(t *testing.T) {
	t.Chdir(t.TempDir())
	must(Init(".", Plan{Nodes: []Node{{Name: "a"}}}))
	bundle := append(must(os.ReadFile("a/ca.crt")), PEM(must(NewAuthority(ourCluster, Days(9))).Certificate)...)
	check(os.WriteFile("bundle.crt", bundle, 0o644))
	check(os.Remove("a/ca.crt"))
	check(os.Symlink("../bundle.crt", "a/ca.crt"))

	must(must(OpenTree(".")).Issue(IssueRequest{Role: RoleNode, Name: "a", Days: 9, Renew: true}))
	if !bytes.Equal(must(os.ReadFile("bundle.crt")), bundle) {
		t.Error("the renewal has overwritten a shared bundle of CAs")
	}
}

func TestRefusedUpdateChangesNoFile(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	check(os.WriteFile(key, []byte("old"), 0o600))

	if _, err := applyUpdates(fileUpdate{key, []byte("new"), 0o600}, fileUpdate{dir, []byte("new"), 0o600}); err == nil {
		t.Error("a directory was replaced")
	}
	if !bytes.Equal(must(os.ReadFile(key)), []byte("old")) || len(must(os.ReadDir(dir))) != 1 {
		t.Error("the key has changed, or a temporary file is left")
	}
}

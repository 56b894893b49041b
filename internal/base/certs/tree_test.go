package certs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitLeavesNothingAfterAnError(t *testing.T) {
	for wantText, plan := range map[string]Plan{
		`name "../x"`:          {Nodes: []Node{{Name: "../x"}}},
		`name ".."`:            {Nodes: []Node{{Name: ".."}}},
		`"CA" is reserved`:     {Nodes: []Node{{Name: "CA"}}},
		"listed twice":         {Nodes: []Node{{Name: "a"}, {Name: "a"}}},
		`address "10.0.0.256"`: {Nodes: []Node{{Name: "a"}, {"b", []string{"10.0.0.256"}}}},
		`address "0.0.0.0:1"`:  {Nodes: []Node{{"b", []string{"0.0.0.0:1"}}}},
		`cluster "1111"`:       {Cluster: "1111"},
	} {
		dir := t.TempDir()
		_, err := Init(dir, plan)
		wantError(t, err, wantText)
		if left := must(os.ReadDir(dir)); len(left) > 0 {
			t.Errorf("%s: %v is left", wantText, left)
		}
	}
}

func TestKeysAreReplacedOnlyOnRequest(t *testing.T) {
	dir := t.TempDir()
	plan := Plan{Cluster: ourCluster + "\r\n", Nodes: []Node{{"a", []string{"https://A.example:8098/", "10.0.0.1:8099", "[::1]"}}}, Tokens: []byte("x")}
	must(Init(dir, plan))
	first, tree := must(ReadBundle(filepath.Join(dir, "a"), RoleNode)), must(OpenTree(dir))
	_, err := Init(dir, plan)
	wantError(t, err, "will not be overwritten")
	for wantText, o := range map[string]IssueRequest{
		"use --renew to replace it":          {Role: RoleNode, Name: "a"},
		"not a client certificate directory": {Role: RoleClient, Name: "a"},
		"cannot renew":                       {Role: RoleNode, Name: "b", Renew: true},
	} {
		_, err := tree.Issue(o)
		wantError(t, err, wantText)
	}
	for _, newKey := range []bool{false, true} {
		c := must(tree.Issue(IssueRequest{Role: RoleNode, Name: "a", Days: 1, Renew: true, NewKey: newKey}))
		id, _ := IdentityOf(c)
		if keyMatchesCertificate(first.Key, c) == newKey || id.Cluster != ourCluster || strings.Join(Hosts(c), " ") != "a.example localhost 10.0.0.1 ::1 127.0.0.1" {
			t.Errorf("new key %t: the old key matches: %t; %v for %v", newKey, keyMatchesCertificate(first.Key, c), id, Hosts(c))
		}
	}
	must(tree.Issue(IssueRequest{Role: RoleNode, Name: "b", Days: 1}))
	must(tree.ShareTokens("b"))
	for _, file := range []string{"ca/ca.key", "a/node.key", "b/tokens.yaml", AdminTokenFile} {
		if mode := must(os.Stat(filepath.Join(dir, file))).Mode(); mode != 0o600 {
			t.Errorf("%s has the mode %v", file, mode)
		}
	}
	editFile(filepath.Join(dir, "b", TokensFile), func([]byte) []byte { return []byte("y") })
	if must(tree.ShareTokens("c")) {
		t.Error("one of two different tokens files was copied")
	}
}

// Two nodes accept each other throughout a CA rotation, even while only one of them has reloaded
// after a step.
func TestCARotation(t *testing.T) {
	dir := t.TempDir()
	must(Init(dir, Plan{Nodes: []Node{{Name: "a"}, {Name: "b"}}}))
	tree := func() *Tree { return must(OpenTree(dir)) }
	a, b := must(Open(Config{Dir: filepath.Join(dir, "a"), Name: "a"})), must(Open(Config{Dir: filepath.Join(dir, "b"), Name: "b"}))
	step := func(_ any, err error) {
		check(err)
		for _, s := range []*Store{a, b} {
			must(s.Reload())
			must(a.VerifyPeer(b.current.Load().Chain))
			must(b.VerifyPeer(a.current.Load().Chain))
		}
	}
	old := b.current.Load().Chain
	wantError(t, tree().RetireAuthority(), "no old CA")
	step(nil, tree().AddAuthority())
	wantError(t, tree().AddAuthority(), "already in progress")
	step(tree().Issue(IssueRequest{Role: RoleNode, Name: "a", Days: 1, Renew: true}))
	wantError(t, tree().RetireAuthority(), "the certificates of b are still signed by the old CA")
	step(tree().Issue(IssueRequest{Role: RoleNode, Name: "b", Days: 1, Renew: true}))
	step(nil, tree().RetireAuthority())
	_, err := a.VerifyPeer(old)
	wantError(t, err, "not in ca.crt")
}

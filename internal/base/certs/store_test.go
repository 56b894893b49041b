package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const ourCluster, otherCluster = "11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func wantError(t *testing.T, err error, wantText string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), wantText) {
		t.Errorf("error %v, want one with %q", err, wantText)
	}
}

// openNodeA issues a certificate for node a, and returns the opened store and its directory.
func openNodeA(t *testing.T, a *Authority, peerNames string) (*Store, string) {
	dir := t.TempDir()
	check(must(a.Issue(RoleNode, "a", Days(9))).Write(dir, RoleNode))
	return must(Open(Config{Dir: dir, Name: "a", PeerNames: peerNames})), dir
}

func editFile(path string, change func([]byte) []byte) {
	check(os.WriteFile(path, change(must(os.ReadFile(path))), secretFileMode))
}

func TestReloadOfInvalidFilesKeepsTheOldState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // The fake clock starts at 2000-01-01.
		a, now := must(NewAuthority(ourCluster, Days(99))), time.Now()
		s, dir := openNodeA(t, a, "")
		good := must(ReadBundle(dir, RoleNode))
		issued := func(a *Authority, role Role, name string, v Validity) func() {
			return func() { check(must(a.Issue(role, name, v)).Write(dir, RoleNode)) }
		}
		file := func(name string, data []byte) func() {
			return func() { check(os.WriteFile(filepath.Join(dir, name), data, secretFileMode)) }
		}
		past := Validity{now.AddDate(0, 0, -9), now.AddDate(0, 0, -1)}
		for wantText, corrupt := range map[string]func(){
			"node a of cluster " + ourCluster + " expired on 1999-12-31": issued(a, RoleNode, "a", past),

			"not valid before 2000-01-02":       issued(a, RoleNode, "a", Validity{now.AddDate(0, 0, 1), now.AddDate(1, 0, 0)}),
			"node b, but this node is a":        issued(a, RoleNode, "b", Days(9)),
			"not for a node":                    issued(a, RoleClient, "a", Days(9)),
			"but this is cluster " + ourCluster: issued(must(NewAuthority(otherCluster, Days(9))), RoleNode, "a", Days(9)),
			"the certificate of authority":      issued(must(NewAuthority(ourCluster, past)), RoleNode, "a", Days(9)),
			"which is not in ca.crt":            file(AuthorityFile, PEM(must(NewAuthority(ourCluster, Days(9))).Certificate)),
			"but no CA certificate":             file(AuthorityFile, PEM(good.Chain...)),
			"ca.crt is truncated":               file(AuthorityFile, append(PEM(a.Certificate), PEM(a.Certificate)[:99]...)),
			"node.crt is truncated":             file(NodeFile, PEM(good.Chain...)[:300]),
			"node.crt is empty":                 file(NodeFile, nil),
			"node.crt is not in PEM":            file(NodeFile, good.Chain[0].Raw),
			"node.key contains a certificate":   file(NodeKeyFile, PEM(good.Chain...)),
			"node.key does not match":           file(NodeFile, PEM(must(a.Issue(RoleNode, "a", Days(9))).Chain...)),
			"node.key: no such file":            func() { check(os.Remove(filepath.Join(dir, NodeKeyFile))) },
		} {
			check(good.Write(dir, RoleNode))
			corrupt()
			_, err := s.Reload()
			wantError(t, err, wantText)
			if own, _ := s.NodeCertificate(); !own.Equal(good.Chain[0]) || s.Generation() != 1 {
				t.Fatalf("%s: the store has changed", wantText)
			}
		}
		wantError(t, s.SetCluster(otherCluster), "--cluster "+otherCluster)
	})
}

func TestReloadToleratesEditorChanges(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"BOM":              func(b []byte) []byte { return append([]byte("\xef\xbb\xbf"), b...) },
		"CRLF, blanks":     func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte(" \r\n  ")) },
		"CR":               func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\r")) },
		"joined with BOMs": func(b []byte) []byte { return append([]byte("\ufeff# ours\n\ufeff"), b...) },
		"from a web page":  func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\u200b\n\u00a0")) },
		"no final newline": bytes.TrimSpace,
		"UTF-16": func(b []byte) []byte {
			return slices.Concat([]byte{0xff, 0xfe}, bytes.Join(bytes.Split(b, nil), []byte{0}), []byte{0})
		},
	} {
		s, dir := openNodeA(t, must(NewAuthority(ourCluster, Days(9))), "")
		for _, file := range []string{AuthorityFile, NodeFile, NodeKeyFile} {
			editFile(filepath.Join(dir, file), change)
		}
		if changed, err := s.Reload(); changed || err != nil {
			t.Errorf("%s: changed %t, %v", name, changed, err)
		}
	}
}

func TestVerifyPeer(t *testing.T) {
	a := must(NewAuthority(ourCluster, Days(9)))
	s, _ := openNodeA(t, a, "db-*.shop.example")
	company := func(host string) []*x509.Certificate {
		c := newTemplate(Identity{}, Days(9))
		c.URIs, c.DNSNames = nil, []string{host}
		return []*x509.Certificate{must(a.sign(c, must(newKey())))}
	}
	shared := &Authority{otherCluster, a.Certificate, a.key}
	for i, c := range []struct {
		chain []*x509.Certificate
		want  string // the node's name, or the reason of the refusal
	}{
		{must(a.Issue(RoleNode, "b", Days(9))).Chain, "b"},
		{nil, ReasonMissing},
		{must(a.Issue(RoleNode, "b", Days(-1))).Chain, ReasonDate},
		{must(a.Issue(RoleClient, "b", Days(9))).Chain, ReasonRole},
		{must(shared.Issue(RoleNode, "b", Days(9))).Chain, ReasonCluster},
		{must(must(NewAuthority(ourCluster, Days(9))).Issue(RoleNode, "b", Days(9))).Chain, ReasonAuthority},
		{company("DB-2.shop.example"), "db-2"},
		{company("www.shop.example"), ReasonRole},
		{company("db-2.test.shop.example"), ReasonRole},
		{company("db-*.shop.example"), ReasonRole},
	} {
		id, err := s.VerifyPeer(c.chain)
		got := id.Name
		if r, ok := errors.AsType[*Refusal](err); ok {
			got = r.Reason
		}
		if got != c.want {
			t.Errorf("case %d: %v, %v; want %s", i, id, err, c.want)
		}
	}
}

// An open connection loses its client name when the certificate expires or its CA is no longer
// trusted.
func TestClientName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := must(NewAuthority(ourCluster, Days(9)))
		s, dir := openNodeA(t, a, "")
		conn := func(a *Authority, role Role, days int) *tls.ConnectionState {
			return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{must(a.Issue(role, "x", Days(days))).Chain[0], a.Certificate}}}
		}
		conns := []*tls.ConnectionState{conn(a, RoleClient, 9), conn(a, RoleClient, 1), conn(a, RoleNode, 9),
			conn(&Authority{otherCluster, a.Certificate, a.key}, RoleClient, 9), {}, nil}
		named := func(first int) {
			t.Helper()
			for i, cs := range conns {
				if name := s.ClientName(cs); (name == "x") != (i < first) {
					t.Errorf("connection %d has the name %q", i, name)
				}
			}
		}
		named(2)
		time.Sleep(25 * time.Hour)
		named(1)
		check(must(must(NewAuthority(ourCluster, Days(9))).Issue(RoleNode, "a", Days(9))).Write(dir, RoleNode))
		must(s.Reload())
		named(0)
	})
}

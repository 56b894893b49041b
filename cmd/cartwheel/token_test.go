package main

import (
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/client"
)

func TestTokenCommands(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	token := func(line string) result {
		return cartwheel(t, "", append([]string{"token", "--tokens", file}, strings.Fields(line)...)...)
	}
	made := token("add shop --role Write --buckets carts,t/*")
	if made.code != 0 || len(strings.Fields(made.stdout)) != 1 {
		t.Fatalf("%+v", made)
	}
	token("add shop --role read").expect(t, "twice", 1, "", "already")
	token("add b").expect(t, "no role", 2, "", "--role")
	token("add b --role read --buckets=").expect(t, "no buckets", 2, "", "empty")
	token("remove "+made.stdout).expect(t, "the secret as a name", 1, "", `"cwt_..."`)
	token("list").expect(t, "list", 0, "NAME  ROLE   BUCKETS\nshop  write  default/carts, t/*\n")
	token("remove shop").expect(t, "remove", 0, "", "every node")
	token("list").expect(t, "none", 0, "NAME  ROLE  BUCKETS\n")
}

func TestStatusDoesNotCallADownMemberInsecure(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: []client.Member{{Name: "a", Alive: true}, {Name: "b"}},
		Raw: []byte(`{"verdict":{"auth":{"a":{"mode":"require"}},"peers":{"a":{}}}}`)}}
	got := s.render(makePalette(false))
	for _, words := range []string{"required by 1 of 2 members (1 not responding)", "TLS between nodes (1 not responding)"} {
		if !strings.Contains(got, words) {
			t.Errorf("%q is not in\n%s", words, got)
		}
	}
}

func TestStatusNamesClientsWithoutAToken(t *testing.T) {
	s := clusterStatus{&client.Cluster{Members: make([]client.Member, 3), Raw: []byte(`{"verdict":{"auth":{"a":{"mode":"require"},
		"b":{"mode":"observe","observed":[{"address":"10.0.0.7","why":"no token","requests":4}]},"c":{"mode":"off"}}}}`)}}
	got := s.render(makePalette(false))
	for _, words := range []string{"required by 1 of 3", "auth=observe on b, so requests without a token are accepted", "off on c", "at 10.0.0.7: no token"} {
		if !strings.Contains(got, words) {
			t.Errorf("%q is not in\n%s", words, got)
		}
	}
}

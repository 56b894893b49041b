package upgradenotes

import (
	"slices"
	"strings"
	"testing"
)

const changelog = "# Changelog\n\n## 0.3.0\n\n- `featured` is new.\n\n### Upgrade notes\n\n" +
	"- Remove `--vary-session`, `client.Unguarded`, `Lease` and `strict=True`. The word plain is not code.\n\n" +
	"## 0.2.0\n\n### Upgrade notes\n\n- Remove `earlier`.\n"

func TestMissing(t *testing.T) {
	for _, c := range []struct {
		name    string
		gone    []string
		missing []string
	}{
		{"nothing is gone", nil, nil},
		{"mentioned flag", []string{"flag cartwheel serve --vary-session"}, nil},
		{"mentioned field", []string{"PutOptions.Unguarded: removed"}, nil},
		{"mentioned argument", []string{"python Bucket.get takes strict=False"}, nil},
		{"members of a mentioned class", []string{"js Lease", "js Lease.held", "js Lease.held is optional"}, nil},
		{"member of a class that stays", []string{"js Lease.held"}, []string{"js Lease.held"}},
		{"members of an unmentioned class", []string{"js Lock", "js Lock.held"}, []string{"js Lock"}},
		{"part of a mentioned flag", []string{"flag cartwheel serve --vary"}, []string{"flag cartwheel serve --vary"}},
		{"mentioned outside the notes", []string{"metric featured"}, []string{"metric featured"}},
		{"mentioned by an earlier version", []string{"metric earlier"}, []string{"metric earlier"}},
		{"mentioned outside code", []string{"field /stats .plain[]"}, []string{"field /stats .plain[]"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			released := "command cartwheel get\n" + strings.Join(c.gone, "\n")
			got := Missing(changelog, released, "command cartwheel put\ncommand cartwheel get\n")
			if !slices.Equal(got, c.missing) {
				t.Errorf("got %q, want %q", got, c.missing)
			}
		})
	}
}

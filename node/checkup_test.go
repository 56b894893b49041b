package node

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
)

func TestUnresolved(t *testing.T) {
	var asked []string
	lookup := func(_ context.Context, addr string) ([]netip.AddrPort, error) {
		if asked = append(asked, addr); addr == "gone:1" {
			return nil, errors.New("no such host")
		}
		return nil, nil
	}
	failed := unresolved(t.Context(), []string{"gone:1", "10.0.0.1:1", "", "[::1]:1", "here:1", "gone:1"}, lookup)
	if !slices.Equal(failed, []string{"gone:1"}) || !slices.Equal(asked, []string{"gone:1", "here:1"}) {
		t.Errorf("asked for %q, of which %q failed", asked, failed)
	}
}

package status

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
)

func TestFindUnresolvedLooksUpEachHostNameOnce(t *testing.T) {
	var lookups []string
	resolve := func(_ context.Context, addr string) ([]netip.AddrPort, error) {
		if lookups = append(lookups, addr); addr == "gone:1" {
			return nil, errors.New("no such host")
		}
		return nil, nil
	}
	failed := findUnresolved(t.Context(), []string{"gone:1", "10.0.0.1:1", "", "[::1]:1", "here:1", "gone:1"}, resolve)
	if !slices.Equal(failed, []string{"gone:1"}) || !slices.Equal(lookups, []string{"gone:1", "here:1"}) {
		t.Errorf("looked up %q, of which %q failed", lookups, failed)
	}
}

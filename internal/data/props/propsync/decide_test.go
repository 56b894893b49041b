package propsync

import (
	"strings"
	"testing"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func TestCheckMembers(t *testing.T) {
	r, err := ring.New(ring.Document{
		Cluster: "c", Version: 5, Parent: strings.Repeat("0", 64), Partitions: 16, N: 1, Tokens: 16,
		Members: []ring.Member{
			{UUID: "a", Name: "n1", Weight: 1, Status: ring.StatusMember}, {UUID: "b", Name: "n2", Weight: 1, Status: ring.StatusMember},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		alive     bool
		announced cluster.Capabilities
		want      string
	}{
		{true, cluster.AnnouncedCapabilities, ""},
		{false, cluster.AnnouncedCapabilities, "member n2 is down"},
		{true, 0, "member n2 runs an older release"},
	} {
		v := &cluster.View{Ring: r, Self: 0, Alive: []bool{true, c.alive}}
		err := checkMembers(v, []gossip.Peer{{UUID: v.UUID(1), Life: 1, Announced: c.announced}})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

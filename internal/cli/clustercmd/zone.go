package clustercmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/cluster/plan"
)

// checkMemberArgs validates the arguments of "leave" and "remove", which need a member unless they have a zone.
func (m *changeOptions) checkMemberArgs(cmd *cobra.Command, args []string) error {
	if m.leaveZone != "" || m.removeZone != "" {
		return cmdutil.RangeArgs(0, plan.MaxNodes)(cmd, args)
	}
	return cmdutil.RangeArgs(1, plan.MaxNodes)(cmd, args)
}

// expandZone adds the members of the zone that "leave" or "remove" names to the change. The change then has exactly the
// members that its plan shows.
func (m *changeOptions) expandZone(ctx context.Context, c *client.Client) error {
	zone, names := m.leaveZone, &m.change.Leave
	if zone == "" {
		zone, names = m.removeZone, &m.change.Remove
	}
	if zone == "" {
		return nil
	}
	s, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if len(s.Members) == 0 {
		return fmt.Errorf("%s is not ready: %s", output.Printable(s.Node), output.Printable(s.NotReady))
	}
	members := slices.DeleteFunc(s.Members, func(m client.Member) bool { return m.Zone != zone || m.Status == "removed" })
	if len(members) == 0 {
		return fmt.Errorf(`the zone %q has no members; "cartwheel cluster members" shows the zones`, zone)
	}
	for _, member := range members {
		if !slices.Contains(*names, member.Name) {
			*names = append(*names, member.Name)
		}
	}
	return nil
}

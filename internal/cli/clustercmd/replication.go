package clustercmd

import (
	"encoding/json"

	"github.com/spf13/pflag"

	"cartwheel/client"
	"cartwheel/internal/cli/exit"
	"cartwheel/ring"
)

// validateN returns a usage error for invalid flags. An explicit 0 must not pass for a command without flags, which would add
// the waiting nodes.
func (m *changeOptions) validateN(f *pflag.FlagSet) error {
	if f.Changed("n") && f.Changed("n-per-zone") {
		return exit.Usagef("use either --n or --n-per-zone, but not both")
	}
	for flag, value := range map[string]int{"n": m.change.N, "n-per-zone": m.change.NPerZone} {
		if f.Changed(flag) && (value < 1 || value > 64) {
			return exit.Usagef("--%s %d: use 1 to 64 replicas", flag, value)
		}
	}
	return nil
}

// nextReplication returns the N that a change in progress introduces, or false if the change keeps N.
func nextReplication(s *client.Change) (ring.Replication, bool) {
	var v struct{ Replication ring.Replication }
	err := json.Unmarshal(s.Raw, &v)
	return v.Replication, err == nil && v.Replication.N > 0
}

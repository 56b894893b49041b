package statuscmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// explanation is the response of GET /cluster/explain.
type explanation struct {
	Type        string         `json:"type"`
	Bucket      string         `json:"bucket"`
	Key         string         `json:"key"`
	Partition   int            `json:"partition"`
	RingVersion uint64         `json:"ring_version"`
	Consistent  bool           `json:"consistent"`
	NVal        int            `json:"n_val"`
	PerZone     bool           `json:"per_zone,omitempty"`
	N           int            `json:"n"`          // the effective N, which is at most the number of members
	Preference  []string       `json:"preference"` // all members, owners first
	Owners      []replicaState `json:"owners"`
}

// replicaState is one owner's replica of the key. If Error is set, the other details are unknown.
// Missing means that the owner does not have the key.
type replicaState struct {
	Name     string         `json:"name"`
	UUID     string         `json:"uuid"`
	Alive    bool           `json:"alive"`
	Error    string         `json:"error"`
	Missing  bool           `json:"missing"`
	Digest   string         `json:"digest"`
	Clock    []clockEntry   `json:"clock"`
	Siblings []siblingState `json:"siblings"`
}

// actor identifies the writer of a dot: one incarnation of a node's process, and an epoch within
// it.
type actor struct {
	Run   string `json:"run"` // hexadecimal
	Epoch uint64 `json:"epoch"`
}

func (a actor) String() string { return fmt.Sprintf("%s.%d", a.Run, a.Epoch) }

type clockEntry struct {
	actor
	Counter uint64 `json:"counter"`
}

type siblingState struct {
	VTag        string     `json:"vtag"`
	Dot         clockEntry `json:"dot"`
	Time        string     `json:"time"`
	Deleted     bool       `json:"deleted"`
	Expires     string     `json:"expires,omitempty"`
	ContentType string     `json:"content_type"`
	Bytes       int64      `json:"bytes"`
}

// newExplainCmd returns "explain", which shows the preference list of a key and what each of its
// replicas stores.
func newExplainCmd(remote *connect.Remote) *cobra.Command {
	var (
		key    client.Key
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "explain BUCKET KEY",
		Short: "Show which nodes own a key and what each replica stores",
		Long: `Show a key's partition and preference list, and the vector clock and siblings on each of its
replicas. Replicas that differ from the others are marked.

A vector clock entry such as 229cb5f0.3:1 has the form run.epoch:counter. The run is an id that a
node chooses each time its process starts, and is not the node's UUID.

See docs/concepts/vector-clocks.md.`,
		Example: `  cartwheel explain fruit apple
  cartwheel explain fruit apple --json`,
		Args: cmdutil.RangeArgs(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			var raw json.RawMessage
			query := url.Values{"type": {cmp.Or(key.Type, "default")}, "bucket": {args[0]}, "key": {args[1]}}
			if err := remote.GetJSON(cmd, "/cluster/explain", query, &raw); err != nil {
				return err
			}
			if asJSON {
				return output.PrintJSON(cmd.OutOrStdout(), raw)
			}
			var e explanation
			if err := json.Unmarshal(raw, &e); err != nil {
				return fmt.Errorf("parse the response from /cluster/explain: %w", err)
			}
			if len(e.Owners) == 0 {
				return errors.New("the node reported no owners for this key; use --json to see its full response")
			}
			_, err := io.WriteString(cmd.OutOrStdout(), e.render(output.NewPalette(cmd.OutOrStdout())))
			return err
		},
	}
	cmd.Flags().StringVar(&key.Type, "type", "", `bucket type (default: the type "default")`)
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func (e explanation) render(p output.Palette) string {
	var b strings.Builder
	fmt.Fprintf(&b, "key %s in bucket %s of type %s\n", output.Printable(e.Key), output.Printable(e.Bucket), output.Printable(e.Type))
	scope := ""
	if e.PerZone {
		scope = " per zone"
	}
	fmt.Fprintf(&b, "partition %d, n_val %d%s, effective n %d, ring version %d\n", e.Partition, e.NVal, scope, e.N, e.RingVersion)
	fmt.Fprintf(&b, "preference list: %s\n\n", output.Printable(strings.Join(e.Preference, " ")))
	states := compareReplicas(e.Owners)
	rows := [][]output.Cell{output.HeaderCells(p, "OWNER", "UUID", "STATE", "REPLICA", "VECTOR CLOCK")}
	for i, r := range e.Owners {
		rows = append(rows, r.tableRow(p, states[i]))
	}
	output.AppendTable(&b, rows)
	for _, r := range e.Owners {
		if r.Error != "" {
			fmt.Fprintf(&b, "\n%s did not respond: %s\n", p.Head.Sprint(output.Printable(r.Name)), output.Printable(r.Error))
		}
		if len(r.Siblings) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\nvalues on %s:\n", p.Head.Sprint(output.Printable(r.Name)))
		rows := [][]output.Cell{}
		for _, s := range r.Siblings {
			rows = append(rows, s.tableRow())
		}
		output.AppendTable(&b, rows)
	}
	fmt.Fprintf(&b, "\n%s\n", summarizeReplicas(p, e.Owners, states, e.Consistent))
	return b.String()
}

func (r replicaState) tableRow(p output.Palette, state health.ReplicaState) []output.Cell {
	row := output.Cells(r.Name, output.ShortID(r.UUID), stateUp, string(state), output.OrDash(r.clockText()))
	row[2].Colour = p.Good
	if !r.Alive {
		row[2] = output.Cell{Text: stateDown, Colour: p.Bad}
	}
	switch state {
	case health.ReplicaDiffers, health.ReplicaBehind, health.ReplicaMissing:
		row[3].Colour = p.Bad
	case health.ReplicaUnknown:
		row[3].Colour = p.Warn
	}
	return row
}

// clockText returns the entries of the replica's vector clock, separated by spaces.
func (r replicaState) clockText() string {
	var entries []string
	for _, c := range r.Clock {
		entries = append(entries, c.String())
	}
	return strings.Join(entries, " ")
}

// String formats the entry as run.epoch:counter, with the run shortened.
func (c clockEntry) String() string {
	return fmt.Sprintf("%s.%d:%d", output.ShortID(c.Run), c.Epoch, c.Counter)
}

func (s siblingState) tableRow() []output.Cell {
	what := output.OrDash(s.ContentType)
	switch {
	case s.Deleted && s.Expires != "":
		what = "expired " + s.Expires
	case s.Deleted:
		what = "deleted"
	case s.Expires != "":
		what += ", expires " + s.Expires
	}
	return output.Cells("  "+s.VTag, what, output.Plural(s.Bytes, "byte"), s.Time, "dot "+s.Dot.String())
}

// compareReplicas returns the state of each replica relative to the others, in the same order as
// replicas.
func compareReplicas(replicas []replicaState) []health.ReplicaState {
	copies := make([]health.Replica, len(replicas))
	for i, r := range replicas {
		clock := make(map[string]uint64, len(r.Clock))
		for _, c := range r.Clock {
			clock[c.actor.String()] = c.Counter
		}
		copies[i] = health.Replica{Unresponsive: r.Error != "", Missing: r.Missing, Digest: r.Digest, Clock: clock}
	}
	return health.CompareReplicas(copies)
}

// summarizeReplicas returns one line that states whether the replicas are in sync, and which owners
// did not respond.
func summarizeReplicas(p output.Palette, replicas []replicaState, states []health.ReplicaState, isLinearizable bool) string {
	var outOfSync, unresponsive []string
	found := false
	for i, v := range states {
		switch v {
		case health.ReplicaSame:
			found = true
		case health.ReplicaBehind, health.ReplicaDiffers, health.ReplicaMissing:
			found = true
			outOfSync = append(outOfSync, output.Printable(replicas[i].Name))
		case health.ReplicaUnknown:
			unresponsive = append(unresponsive, output.Printable(replicas[i].Name))
		}
	}
	tail := ""
	if len(unresponsive) > 0 {
		tail = p.Warn.Sprintf("; no response from %s", strings.Join(unresponsive, ", "))
	}
	advice := "; read the key with --r all to trigger read repair"
	if isLinearizable {
		advice = "; if they still differ when the cluster is healthy, write the key again"
	}
	switch {
	case len(outOfSync) > 0:
		return p.Bad.Sprintf("replicas out of sync: %s", strings.Join(outOfSync, ", ")) + advice + tail
	case !found:
		return "none of the replicas that responded has this key" + tail
	}
	return p.Good.Sprint("all replicas that responded are in sync") + tail
}

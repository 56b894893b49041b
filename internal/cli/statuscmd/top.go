package statuscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/status"
)

func newTopCmd(remote *connect.Remote) *cobra.Command {
	once := false
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live request rates and latencies for each node",
		Long: `Show the health of the cluster and each node's activity, refreshed every two seconds. Press Ctrl-C
to exit. The web console (/ui/ on any node) shows the same figures for the last 15 minutes.

NO QUORUM/S is the rate of requests that did not reach their quorum. HINTS is the number of writes
that the node holds for other nodes.`,
		Example: "  cartwheel top\n  cartwheel top --once",
		Args:    cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return remote.WithClient(func(c *client.Client) error {
				out := cmd.OutOrStdout()
				for {
					text, err := readTop(cmd.Context(), c, output.NewPalette(out))
					switch {
					case cmd.Context().Err() != nil:
						return nil
					case once && err != nil, client.Denied(err):
						return err
					case err != nil:
						text = errmsg.Full(err) + "\n"
					}
					if output.IsTerminal(out) && !once {
						err = output.Redraw(out, text)
					} else {
						_, err = io.WriteString(out, text)
					}
					if err != nil || once {
						return err
					}
					select {
					case <-cmd.Context().Done():
						return nil
					case <-time.After(watchPause):
					}
				}
			})
		},
	}
	cmd.Flags().BoolVar(&once, "once", false, "print the table once and exit")
	return cmd
}

// topHistory adds the lookups that top needs to the response of /cluster/history.
type topHistory struct{ status.History }

// get returns a column of a row, or nil if the figure is not known.
func (h topHistory) get(row status.HistoryRow, column string) *float64 {
	if i := slices.Index(h.Columns, column); i >= 0 && i < len(row) {
		return row[i]
	}
	return nil
}

// total returns the cluster's row for the last complete period, or nil if there is none yet.
func (h topHistory) total() status.HistoryRow {
	if rows := h.Series["all"]; len(rows) > 0 {
		return rows[len(rows)-1]
	}
	return nil
}

// row returns the latest row of a node, except for rows that are too recent to be part of [topHistory.total].
func (h topHistory) row(node string) status.HistoryRow {
	end := h.get(h.total(), "t")
	for _, row := range slices.Backward(h.Series[node]) {
		if t := h.get(row, "t"); end == nil || t == nil || *t < *end {
			return row
		}
	}
	return nil
}

// sum adds up a column. It returns nil if no row has a figure in that column.
func (h topHistory) sum(rows []status.HistoryRow, column string) (sum *float64) {
	for _, row := range rows {
		if v := h.get(row, column); v != nil {
			sum = cmp.Or(sum, new(float64))
			*sum += *v
		}
	}
	return sum
}

// figure has as many digits after the point as say something.
func figure(v float64) string {
	digits := 0
	switch {
	case v == math.Trunc(v):
	case v < 1:
		digits = 2
	case v < 10:
		digits = 1
	}
	return strconv.FormatFloat(v, 'f', digits, 64)
}

func readTop(ctx context.Context, c *client.Client, p output.Palette) (string, error) {
	s, err := statusOutput{}.read(ctx, c)
	if err != nil {
		return "", err
	}
	var nodes status.NodeList
	var history topHistory
	if err := c.GetJSON(ctx, "/cluster/nodes", nil, &nodes); err != nil {
		return "", err
	}
	if err := c.GetJSON(ctx, "/cluster/history", nil, &history); err != nil {
		return "", err
	}
	return renderTop(s, nodes, history, p), nil
}

func renderTop(s clusterStatus, nodes status.NodeList, history topHistory, p output.Palette) string {
	var b strings.Builder
	b.WriteString(s.findings(p))
	b.WriteByte('\n')
	rows := [][]output.Cell{output.Cells("NODE", "STATE", "READS/S", "WRITES/S", "FAILED/S", "P50 MS", "P99 MS", "NO QUORUM/S", "HINTS", "MEMORY", "DISK FREE")}
	add := func(name string, state output.Cell, value func(column string) *float64, memory, disk string) {
		row := append(output.Cells(name), state)
		for _, column := range []string{"reads", "writes", "failed", "p50", "p99", "misses", "hints"} {
			text := "-"
			if v := value(column); v != nil {
				text = figure(*v)
			}
			row = append(row, output.Cell{Text: text})
		}
		rows = append(rows, append(row, output.Cells(memory, disk)...))
	}
	slices.SortFunc(nodes.Nodes, func(a, b status.NodeStatus) int { return strings.Compare(a.Name, b.Name) })
	var shown []status.HistoryRow
	for _, n := range nodes.Nodes {
		state := output.Cell{Text: stateUp, Colour: p.Good}
		switch {
		case !n.Responsive && slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.Name == n.Name && s.memberState(m) != stateDown }):
			state = output.Cell{Text: stateUnresponsive, Colour: p.Warn}
		case !n.Responsive:
			state = output.Cell{Text: stateDown, Colour: p.Bad}
		case n.ReadOnlyReason != "":
			state = output.Cell{Text: "read-only", Colour: p.Bad}
		}
		row := history.row(n.Name)
		if !n.Responsive { // its last figures are out of date
			row, n.Memory, n.DiskFree = nil, nil, nil
		}
		shown = append(shown, row)
		add(n.Name, state, func(column string) *float64 { return history.get(row, column) }, mebibytes(n.Memory), mebibytes(n.DiskFree))
	}
	add("all", output.Cell{}, func(column string) *float64 {
		if column == "p50" || column == "p99" { // percentiles cannot be added up
			return history.get(history.total(), column)
		}
		return history.sum(shown, column)
	}, "", "")
	output.AppendTable(&b, rows)
	return b.String()
}

func mebibytes(bytes *float64) string {
	if bytes == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f MiB", *bytes/(1<<20))
}

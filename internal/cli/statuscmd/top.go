package statuscmd

import (
	"cmp"
	"context"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/base/humanize"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/status"
)

// newTopCmd returns "top", which shows each node's request rates and latencies, and refreshes them
// until it is interrupted, unless --once is set.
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
		RunE: remote.Run(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			out := cmd.OutOrStdout()
			for {
				text, err := fetchAndRenderTop(cmd.Context(), c, output.NewPalette(out))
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
				if timeutil.Sleep(cmd.Context(), watchInterval) != nil {
					return nil
				}
			}
		}),
	}
	cmd.Flags().BoolVar(&once, "once", false, "print the table once and exit")
	return cmd
}

// topHistory adds the lookups that top needs to the response of /cluster/history.
type topHistory struct{ status.History }

// columnValue returns the row's value in the named column, or nil if the value is unknown.
func (h topHistory) columnValue(row status.HistoryRow, column string) *float64 {
	if i := slices.Index(h.Columns, column); i >= 0 && i < len(row) {
		return row[i]
	}
	return nil
}

// latestTotal returns the cluster-wide row of the last complete period, or nil if there is none
// yet.
func (h topHistory) latestTotal() status.HistoryRow {
	if rows := h.Series["all"]; len(rows) > 0 {
		return rows[len(rows)-1]
	}
	return nil
}

// latestRow returns a node's latest row that is not too recent to be included in
// [topHistory.latestTotal], or nil if there is none.
func (h topHistory) latestRow(node string) status.HistoryRow {
	end := h.columnValue(h.latestTotal(), "t")
	for _, row := range slices.Backward(h.Series[node]) {
		if t := h.columnValue(row, "t"); end == nil || t == nil || *t < *end {
			return row
		}
	}
	return nil
}

// sumColumn returns the sum of a column over rows, or nil if no row has a value in that column.
func (h topHistory) sumColumn(rows []status.HistoryRow, column string) (sum *float64) {
	for _, row := range rows {
		if v := h.columnValue(row, column); v != nil {
			sum = cmp.Or(sum, new(float64))
			*sum += *v
		}
	}
	return sum
}

// formatNumber formats v with two decimals below 1, one decimal below 10, and otherwise none. Whole
// numbers have no decimals.
func formatNumber(v float64) string {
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

func fetchAndRenderTop(ctx context.Context, c *client.Client, p output.Palette) (string, error) {
	s, err := statusOutput{}.fetchStatus(ctx, c)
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

// renderTop returns one screen of "top": the cluster's health, and a table with a row for each node
// and a row of totals. It sorts nodes.Nodes by name.
func renderTop(s clusterStatus, nodes status.NodeList, history topHistory, p output.Palette) string {
	var b strings.Builder
	b.WriteString(s.renderHealth(p))
	b.WriteString(s.renderOverload(p))
	b.WriteByte('\n')
	rows := [][]output.Cell{output.Cells("NODE", "STATE", "READS/S", "WRITES/S", "FAILED/S",
		"P50 MS", "P99 MS", "NO QUORUM/S", "HINTS", "MEMORY", "DISK FREE")}
	add := func(name string, state output.Cell, value func(column string) *float64, memory, disk string) {
		row := append(output.Cells(name), state)
		for _, column := range []string{"reads", "writes", "failed", "p50", "p99", "misses", "hints"} {
			text := "-"
			if v := value(column); v != nil {
				text = formatNumber(*v)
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
		row := history.latestRow(n.Name)
		if !n.Responsive { // its last values are stale
			row, n.Memory, n.DiskFree = nil, nil, nil
		}
		shown = append(shown, row)
		add(n.Name, state, func(column string) *float64 { return history.columnValue(row, column) }, sizeOrDash(n.Memory), sizeOrDash(n.DiskFree))
	}
	add("all", output.Cell{}, func(column string) *float64 {
		if column == "p50" || column == "p99" { // percentiles cannot be added up
			return history.columnValue(history.latestTotal(), column)
		}
		return history.sumColumn(shown, column)
	}, "", "")
	output.AppendTable(&b, rows)
	return b.String()
}

func sizeOrDash(bytes *float64) string {
	if bytes == nil {
		return "-"
	}
	return humanize.Bytes(int64(*bytes))
}

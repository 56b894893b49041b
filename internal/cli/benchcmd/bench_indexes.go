package benchcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bench"
)

// checkIndexFlags rejects the flags that --workload indexes would ignore, and --large-keys in other runs.
func (o *benchOptions) checkIndexFlags(f *pflag.FlagSet) error {
	isIndexRun := o.cfg.Workload == bench.CompareIndexes
	unsupported := strings.Fields("n r w matrix quorum distribution value rate staleness during seed csv report png writes count benchstat")
	switch i := slices.IndexFunc(unsupported, f.Changed); {
	case isIndexRun && i >= 0:
		return fmt.Errorf("--workload indexes cannot be combined with --%s", unsupported[i])
	case !isIndexRun && f.Changed("large-keys"):
		return errors.New("--large-keys requires --workload indexes")
	case o.largeKeys < bench.SmallBucketKeys || o.largeKeys > 1e9:
		return fmt.Errorf("--large-keys %d: choose from %d to one billion", o.largeKeys, bench.SmallBucketKeys)
	}
	return nil
}

// runIndexBench runs --workload indexes, and prints the measurements that were completed.
func runIndexBench(cmd *cobra.Command, remote *connect.Remote, o benchOptions, run *bench.Run) (err error) {
	stop := output.ShowTextProgress(cmd.ErrOrStderr(), func() string { return run.Progress().Phase })
	ratios, err := run.MeasureIndexes(cmd.Context(), o.largeKeys)
	if stop(); !o.keep && !o.cfg.Local {
		defer func() { err = cmp.Or(err, dropTestBuckets(cmd, remote, run.Buckets())) }()
	}
	if len(ratios) == 0 {
		return err
	}
	fields := map[string]any{"version": o.cfg.Version, "machine": bench.Machine(), "large_keys": o.largeKeys, "indexes": ratios}
	isUnfinished := err != nil
	if isUnfinished {
		fields["unfinished"] = err.Error()
	}
	asJSON := func(w io.Writer) error { return output.PrintJSON(w, fields) }
	if o.json == stdoutPath {
		return errors.Join(err, asJSON(cmd.OutOrStdout()))
	} else if o.json != "" {
		err = errors.Join(err, writeFile(o.json, asJSON))
	}
	rows := [][]output.Cell{output.HeaderCells(output.NewPalette(cmd.OutOrStdout()), "COMPARISON", "MEASURED", "BASELINE", "UNIT", "RATIO", "GOAL")}
	for _, r := range ratios {
		ratio := "-"
		if r.Ratio > 0 {
			ratio = fmt.Sprintf("%.2f", r.Ratio)
		}
		rows = append(rows, output.Cells(r.Name, fmt.Sprintf("%.1f", r.Value), fmt.Sprintf("%.1f", r.Baseline), r.Unit, ratio, r.Goal))
	}
	var table strings.Builder
	output.AppendTable(&table, rows)
	if isUnfinished {
		table.WriteString("\nWarning: This run is unfinished.\n")
	}
	_, printErr := io.WriteString(cmd.OutOrStdout(), table.String())
	return errors.Join(err, printErr)
}

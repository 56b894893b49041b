// Package clustertest compares the metrics of complete nodes with the manual.
package clustertest

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

const (
	referencePage = "../../../../docs/reference/metrics.md"
	updateCommand = "go test ./httpapi/internal/admin/clustertest -run TestMetricsReference -update"
)

var updateReference = flag.Bool("update", false, "regenerate the rows of docs/reference/metrics.md")

// The page decides in which table a metric stands, and the code supplies the content of its row.
func TestMetricsReference(t *testing.T) {
	var scrape string
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		node := env.StartCluster(3)[0]
		node.Put("k", "v") // The request counter appears with the first request.
		node.AwaitText("/metrics", "cartwheel_zone_lag_seconds{")
		scrape = node.Want(http.StatusOK, "GET", "/metrics", "").Body
	})

	page, err := os.ReadFile(referencePage)
	nodetest.Must(t, err)

	want, problems := regenerateRows(string(page), parseFamilies(scrape))
	if len(problems) > 0 {
		t.Fatalf("%s\nThen run: %s", strings.Join(problems, "\n"), updateCommand)
	}

	if *updateReference {
		nodetest.Must(t, os.WriteFile(referencePage, []byte(want), 0o644))
	} else if string(page) != want {
		t.Errorf("docs/reference/metrics.md is out of date; regenerate it with: %s", updateCommand)
	}
}

func TestGapsInTheMetricsReferenceAreReported(t *testing.T) {
	const (
		help   = "# HELP cartwheel_a Apples.\n"
		sample = "# TYPE cartwheel_a gauge\ncartwheel_a 1\n"
		row    = "| `cartwheel_a` |\n"
	)
	for _, c := range []struct{ name, scrape, page, want string }{
		{"no help", sample, row, "no description"},
		{"empty help", "# HELP cartwheel_a \n" + sample, row, "no description"},
		{"new metric", help + sample, "", "has 0 rows"},
		{"repeated row", help + sample, row + row, "has 2 rows"},
		{"removed metric", "", row, "is not served"},
	} {
		_, problems := regenerateRows(c.page, parseFamilies(c.scrape))
		if len(problems) != 1 || !strings.Contains(problems[0], c.want) {
			t.Errorf("%s: got %q, want one problem with %q", c.name, problems, c.want)
		}
	}
}

// family describes all time series with one metric name.
type family struct {
	name   string
	kind   string
	help   string
	labels map[string]bool
}

var (
	typeLine   = regexp.MustCompile(`(?m)^# TYPE (cartwheel_\w+) (\w+)\n((?:[^#].*\n)*)`) // includes the samples below the line
	helpLine   = regexp.MustCompile(`(?m)^# HELP (cartwheel_\w+) (.*)$`)
	labelName  = regexp.MustCompile(`[{,](\w+)="`)
	metricRow  = regexp.MustCompile("(?m)^\\| `(cartwheel_\\w+).*$")
	flagInHelp = regexp.MustCompile(`--[a-z][a-z-]*`)
)

// parseFamilies returns Cartwheel's own metrics in a response of /metrics, by name.
func parseFamilies(scrape string) map[string]family {
	help := map[string]string{}
	for _, match := range helpLine.FindAllStringSubmatch(scrape, -1) {
		help[match[1]] = strings.TrimSpace(match[2])
	}

	families := map[string]family{}
	for _, match := range typeLine.FindAllStringSubmatch(scrape, -1) {
		f := family{name: match[1], kind: match[2], help: help[match[1]], labels: map[string]bool{}}
		for _, label := range labelName.FindAllStringSubmatch(match[3], -1) {
			f.labels[label[1]] = true
		}
		delete(f.labels, "le") // Every histogram has this label.
		families[f.name] = f
	}
	return families
}

// regenerateRows returns the page with each metric's row rewritten, and the problems that rewriting cannot fix.
func regenerateRows(page string, families map[string]family) (regenerated string, problems []string) {
	rows := map[string]int{}
	regenerated = metricRow.ReplaceAllStringFunc(page, func(row string) string {
		name := metricRow.FindStringSubmatch(row)[1]
		f, served := families[name]
		if !served {
			problems = append(problems, name+" is not served; remove its row from docs/reference/metrics.md")
			return row
		}

		rows[name]++
		return f.renderRow()
	})

	for _, name := range slices.Sorted(maps.Keys(families)) {
		if families[name].help == "" {
			problems = append(problems, name+" has no description; give it a help text in the code")
		}
		if rows[name] != 1 {
			problems = append(problems, fmt.Sprintf("%s has %d rows in docs/reference/metrics.md; it needs one row | `%[1]s` |", name, rows[name]))
		}
	}
	return regenerated, problems
}

func (f family) renderRow() string {
	name := f.name
	if len(f.labels) > 0 {
		name += "{" + strings.Join(slices.Sorted(maps.Keys(f.labels)), ",") + "}"
	}

	help := flagInHelp.ReplaceAllString(f.help, "`$0`")
	help = strings.ReplaceAll(help, "|", `\|`)
	return fmt.Sprintf("| `%s` | %s | %s |", name, f.kind, help)
}

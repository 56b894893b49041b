package operations

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// scrapedMetrics maps each metric name and label name to the label's values.
type scrapedMetrics map[string]map[string][]string

var (
	promSelector = regexp.MustCompile(`\b([a-z][a-z0-9_]*)(\{[^}]*\}|\()?`)
	promLabel    = regexp.MustCompile(`(\w+)(=~|!~|!=|=)"([^"]*)"`)
	promGrouping = regexp.MustCompile(`\b(?:by|on|without|ignoring) \(([^)]*)\)`)
	promTemplate = regexp.MustCompile(`\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)
	promArgument = regexp.MustCompile(`, "[^"]*"`)
)

func parseScrape(text string) scrapedMetrics {
	s := scrapedMetrics{"up": {}} // Prometheus adds this metric itself.
	for line := range strings.Lines(text) {
		m := promSelector.FindStringSubmatch(line)
		if m == nil || line[0] == '#' {
			continue
		}
		if s[m[1]] == nil {
			s[m[1]] = map[string][]string{}
		}
		for _, label := range promLabel.FindAllStringSubmatch(m[2], -1) {
			s[m[1]][label[1]] = append(s[m[1]][label[1]], label[3])
		}
	}
	return s
}

// promQuery is a PromQL expression, together with the legend or alert text that is shown with its
// result.
type promQuery struct {
	Expr string
	Text string `json:"legendFormat"`
}

// missingNames returns the metrics, labels and label values that q uses but the scrape does not
// contain.
func (s scrapedMetrics) missingNames(q promQuery) (missing []string) {
	labels := map[string]bool{"job": true, "instance": true}
	bare := promArgument.ReplaceAllString(promGrouping.ReplaceAllString(q.Expr, ""), "")
	for _, m := range promSelector.FindAllStringSubmatch(bare, -1) {
		if m[2] == "(" || slices.Contains([]string{"sum", "max", "min", "count", "and", "or", "unless"}, m[1]) {
			continue
		}
		if s[m[1]] == nil {
			missing = append(missing, m[1])
		}
		for label := range s[m[1]] {
			labels[label] = true
		}
		missing = append(missing, unmatchedLabels(s[m[1]], m[2])...)
	}
	for _, list := range append(e2e.Submatches(promGrouping, q.Expr), e2e.Submatches(promTemplate, q.Text)...) {
		for label := range strings.SplitSeq(list, ", ") {
			if !labels[label] {
				missing = append(missing, label)
			}
		}
	}
	return missing
}

// unmatchedLabels returns "label=value" for each alternative in the label matchers that matches
// none of the scraped values.
func unmatchedLabels(values map[string][]string, matchers string) (missing []string) {
	for _, m := range promLabel.FindAllStringSubmatch(matchers, -1) {
		for want := range strings.SplitSeq(m[3], "|") {
			if m[1] != "job" && m[1] != "instance" && !slices.ContainsFunc(values[m[1]], regexp.MustCompile("^"+want+"$").MatchString) {
				missing = append(missing, m[1]+"="+want)
			}
		}
	}
	return missing
}

func TestMissingMetricNamesAreFound(t *testing.T) {
	t.Parallel()
	got := parseScrape("# HELP gone x\nhere{op=\"get\"} 1\n").missingNames(promQuery{
		`sum by (op, zone) (rate(here{job="x",op=~"get|got",po="get"}[5m])) or gone`, "{{op}} {{ $labels.kind }}"})
	if want := []string{"op=got", "po=get", "gone", "zone", "kind"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

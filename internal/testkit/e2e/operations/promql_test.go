package operations

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// scraped has the values of each label of each metric.
type scraped map[string]map[string][]string

var (
	promSelector = regexp.MustCompile(`\b([a-z][a-z0-9_]*)(\{[^}]*\}|\()?`)
	promLabel    = regexp.MustCompile(`(\w+)(=~|!~|!=|=)"([^"]*)"`)
	promGrouping = regexp.MustCompile(`\b(?:by|on|without|ignoring) \(([^)]*)\)`)
	promTemplate = regexp.MustCompile(`\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)
	promArgument = regexp.MustCompile(`, "[^"]*"`)
)

func parseScrape(text string) scraped {
	s := scraped{"up": {}} // Prometheus adds it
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

// promQuery is an expression, and the text that is shown with its result.
type promQuery struct {
	Expr string
	Text string `json:"legendFormat"`
}

// lacks returns the metrics, labels and values of labels that q names and the scrape does not have.
func (s scraped) lacks(q promQuery) (missing []string) {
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
		missing = append(missing, unmatched(s[m[1]], m[2])...)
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

// unmatched returns each alternative of the matchers that fits no value.
func unmatched(values map[string][]string, matchers string) (missing []string) {
	for _, m := range promLabel.FindAllStringSubmatch(matchers, -1) {
		for want := range strings.SplitSeq(m[3], "|") {
			if m[1] != "job" && m[1] != "instance" && !slices.ContainsFunc(values[m[1]], regexp.MustCompile("^"+want+"$").MatchString) {
				missing = append(missing, m[1]+"="+want)
			}
		}
	}
	return missing
}

func TestScrapeLacks(t *testing.T) {
	t.Parallel()
	got := parseScrape("# HELP gone x\nhere{op=\"get\"} 1\n").lacks(promQuery{
		`sum by (op, zone) (rate(here{job="x",op=~"get|got",po="get"}[5m])) or gone`, "{{op}} {{ $labels.kind }}"})
	if want := []string{"op=got", "po=get", "gone", "zone", "kind"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

package operations

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	alertsFile     = "deploy/prometheus/alerts.yml"
	alertsTests    = "deploy/prometheus/alerts_test.yml"
	dashboardFile  = "deploy/grafana/dashboard.json"
	monitoringPage = "docs/operate/monitoring.md"
)

var alertRule = regexp.MustCompile(`(?s)- alert: (\w+)\n.*?expr: (.*?)\n +(?:for|labels):.*?summary: (.*?description: [^\n]+)`)

// alertQueries returns the queries of the alerting rules, and checks that each rule has a unit
// test.
func alertQueries(t *testing.T) (queries []promQuery) {
	t.Helper()
	rules, tests := lab.ReadFile(t, alertsFile), lab.ReadFile(t, alertsTests)
	for _, m := range alertRule.FindAllStringSubmatch(rules, -1) {
		queries = append(queries, promQuery{m[2], m[3]})
		if !strings.Contains(tests, `alertname="`+m[1]+`"`) {
			t.Errorf("%s has no test of %s", alertsTests, m[1])
		}
	}
	if all := strings.Count(rules, "alert:"); all == 0 || len(queries) != all {
		t.Fatalf("%d of %d alerts have expr, labels, summary and description", len(queries), all)
	}
	return queries
}

// dashboardQueries returns the queries of the dashboard's panels, with Grafana's interval variable
// replaced.
func dashboardQueries(t *testing.T) (queries []promQuery) {
	t.Helper()
	text := strings.ReplaceAll(lab.ReadFile(t, dashboardFile), "$__rate_interval", "1m")
	var dashboard struct {
		Panels []struct{ Targets []promQuery }
	}
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, p := range dashboard.Panels {
		queries = append(queries, p.Targets...)
	}
	if all := strings.Count(text, `"expr"`); all == 0 || len(queries) != all {
		t.Fatalf("%d of %d expressions were found", len(queries), all)
	}
	return queries
}

func runPromtool(t *testing.T, input string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "promtool", args...)
	cmd.Dir, cmd.Stdin = lab.Root, strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %v: %v\n%s", args, err, out)
	}
}

const downgradeIsPossible = "downgrade to 0.14.0: possible"

// scrapeLiveNode returns the metrics of a node that uses certificates and tokens. It first sends
// each kind of request, because the series for a status code appears only after its first use.
func scrapeLiveNode(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"certs", "init", "n1=127.0.0.1", "--dir", dir}}); code != 0 {
		t.Fatal(p.Stderr.String())
	}
	n := lab.StartCluster(t, 1, "--certs", filepath.Join(dir, "n1"), "--tls", "prefer", "--auth", "observe", "--durability", "os")[0]
	for _, request := range [][3]string{
		{"PUT", "/buckets/b/keys/k", "v"}, {"GET", "/buckets/b/keys/k"}, {"DELETE", "/buckets/b/keys/k"},
		{"GET", "/buckets/b/keys?keys=true"}, {"POST", "/buckets/b/counters/n", "1"}, {"POST", "/mapred"},
	} {
		sendRequest(t, request[0], n.HTTP, request[1], request[2], "Host", n.HTTP)
	}
	if n.Metric(t, `cartwheel_build_info{version="e2e"}`) != 1 || n.Metric(t, "cartwheel_storage_commit_seconds_total") <= 0 {
		t.Error("the metrics lack the version or the commit time")
	}
	lab.AwaitCommandOutput(t, n, downgradeIsPossible, "status", "--downgrade")
	lab.AwaitCommandOutput(t, n, `"kind": "durability"`, "status", "--json")
	scrape, err := lab.Get("http://" + n.HTTP + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	return string(scrape)
}

func TestAlertsAndDashboard(t *testing.T) {
	t.Parallel()
	scrape, alerts, panels := scrapeLiveNode(t), alertQueries(t), dashboardQueries(t)
	served := parseScrape(scrape)
	for _, q := range append(alerts, panels...) {
		if missing := served.missingNames(q); len(missing) > 0 {
			t.Errorf("a node serves no %q for %s", missing, q.Expr)
		}
	}
	t.Attr("queries_checked", fmt.Sprintf("%d alerts, %d expressions of the dashboard", len(alerts), len(panels)))

	t.Run("promtool", func(t *testing.T) {
		e2e.RequireTools(t, "promtool")
		runPromtool(t, scrape, "check", "metrics")
		runPromtool(t, "", "test", "rules", alertsTests)

		dir, rules := t.TempDir(), "groups:\n- name: dashboard\n  rules:\n"
		for i, q := range panels {
			rules += fmt.Sprintf("  - {record: panel%d, expr: %q}\n", i, q.Expr)
		}
		_, config, found := strings.Cut(lab.ReadFile(t, monitoringPage), "```yaml\nrule_files:")
		if config, _, _ = strings.Cut(config, "```"); !found {
			t.Fatalf("%s has no configuration of Prometheus", monitoringPage)
		}
		for name, text := range map[string]string{
			"dashboard.yml": rules, "prometheus.yml": "rule_files:" + config, "alerts.yml": lab.ReadFile(t, alertsFile), "prometheus.token": "", "ca.crt": "",
		} {
			e2e.WriteFile(t, filepath.Join(dir, name), text)
		}
		runPromtool(t, "", "check", "rules", alertsFile, filepath.Join(dir, "dashboard.yml"))
		runPromtool(t, "", "check", "config", filepath.Join(dir, "prometheus.yml"))
	})
}

// TestMonitoringAndUpgradeDocuments runs the commands of the manual's sections on upgrades,
// downgrades and "cartwheel doctor".
func TestMonitoringAndUpgradeDocuments(t *testing.T) {
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	n := &e2e.Node{Name: "n1", HTTP: d.HTTPAddr(0)}
	// This waits until all nodes have counted their records.
	lab.AwaitCommandOutput(t, n, downgradeIsPossible, "status", "--downgrade")
	runSectionRetryingLast(t, d, "docs/operate/upgrades.md", "Upgrade a cluster")
	runSection(t, d, "docs/operate/upgrades.md", "Downgrade", "")
	t.Run("doctor", func(t *testing.T) {
		if cluster, err := lab.Get("http://" + n.HTTP + "/cluster"); err == nil && strings.Contains(string(cluster), `"uncorrected"`) {
			t.Skip("the binary was built without the Badger patches, which doctor reports first; build it with make")
		}
		runSectionRetryingLast(t, d, monitoringPage, "Find risks with doctor")
	})
}

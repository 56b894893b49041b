package nodetest

import (
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/dataloss"
)

// WantLoss checks that the health summary, the metrics, the scrub and backups all show data loss,
// and that the report contains text.
func (m *Node) WantLoss(text string) {
	t := m.Env.T
	t.Helper()
	v := m.Monitor.Health(t.Context())
	if !slices.ContainsFunc(v.Findings, func(f health.Finding) bool { return f.Kind == health.KindDataLoss }) || v.State != health.Degraded {
		t.Errorf("the health of %s is %q: %s", m.Config.Name, v.State, v.Text)
	}
	WantContains(t, m.Want(http.StatusOK, "GET", "/cluster/data-loss", ""), text)
	_, count, isExported := strings.Cut(m.Want(http.StatusOK, "GET", "/metrics", "").Body, "\ncartwheel_data_loss_unacknowledged ")
	if !isExported || strings.HasPrefix(count, "0\n") {
		t.Errorf("the metric of %s shows no data loss", m.Config.Name)
	}
	if resp := m.Want(http.StatusOK, "GET", "/cluster/scrub", ""); strings.Contains(resp.Body, `"data_loss":0`) && len(v.Findings) == 1 {
		t.Errorf("a member's scrub shows no data loss: %s", resp.Body)
	}
	dir, err := os.MkdirTemp(m.Env.Dir, "refused")
	Must(t, err)
	WantErrorWith(t, m.BackupJob().Backup(t.Context(), dir, ""), "cartwheel data-loss")
	j := m.BackupJob()
	j.Partial = true
	WantErrorWith(t, j.Backup(t.Context(), dir, ""), "the backup is partial")
}

// WantNoLoss fails if one of the nodes reports data loss.
func WantNoLoss(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, m := range nodes {
		if losses := m.DataLoss(); len(losses) > 0 {
			t.Errorf("%s reports data loss: %v", m.Config.Name, losses)
		}
	}
}

// AcknowledgeAll acknowledges every data-loss incident that the node reports.
func (m *Node) AcknowledgeAll() {
	m.Env.T.Helper()
	m.Want(http.StatusNoContent, "POST", "/cluster/data-loss/acknowledge", AcknowledgeBody(m.DataLoss()))
}

// AcknowledgeBody returns the JSON request body that acknowledges the given incidents.
func AcknowledgeBody(losses []dataloss.Incident) string {
	var ids []string
	for _, i := range losses {
		ids = append(ids, i.ID)
	}
	body, _ := json.Marshal(map[string]any{"ids": ids}) // strings always encode
	return string(body)
}

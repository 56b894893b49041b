package statuscmd_test

import (
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestDataLoss(t *testing.T) {
	const (
		none  = `{"reports":[]}`
		old   = `{"id":"aa","time":"2026-01-02T03:04:05Z","cause":"removed","what":"n2 was removed","acknowledged":true}`
		known = `{"reports":[` + old + `]}`
		open  = `{"reports":[` + old + `,{"id":"bb","time":"2026-01-03T03:04:05Z","cause":"corruption","certain":true,"what":"n1 \u001b[31m"}]}`
		keys  = `{"reports":[{"id":"cc","keys":["/types/t/buckets/b/keys/k\u001b"],"more_keys":true}]}`
		sent  = `/cluster/data-loss/acknowledge{"ids":["bb"]}`
	)
	for name, tc := range map[string]struct {
		args    string
		reports string
		status  int
		code    int
		words   string
		asked   string
	}{
		"no report":             {"", none, 0, exit.OK, "no data loss has been reported", ""},
		"acknowledged":          {"", known, 0, exit.OK, "aa  2026-01-02 03:04:05 UTC  recent writes may be lost, acknowledged", ""},
		"not acknowledged":      {"", open, 0, exit.Failed, "data is lost, NOT ACKNOWLEDGED", ""},
		"next steps":            {"", open, 0, exit.Failed, "Keep your existing backups", ""},
		"keys":                  {"", keys, 0, exit.Failed, "    /types/t/buckets/b/keys/k\\x1b\n    further keys are not shown", ""},
		"as JSON":               {"--json", open, 0, exit.Failed, `"id": "bb"`, ""},
		"acknowledge by ID":     {"acknowledge bb", open, 204, exit.OK, "acknowledged: bb", sent},
		"acknowledge all":       {"acknowledge --yes", open, 204, exit.OK, "acknowledged: bb", sent},
		"nothing to confirm":    {"acknowledge --yes", known, 204, exit.OK, "nothing to acknowledge", ""},
		"no terminal":           {"acknowledge", open, 204, exit.Usage, "add --yes", ""},
		"the node refuses it":   {"acknowledge bb", open, 400, exit.Failed, "no such report", sent},
		"acknowledge, for JSON": {"acknowledge --yes --json", open, 204, exit.OK, `"bb"`, sent},
	} {
		t.Run(name, func(t *testing.T) {
			requests := clitest.ServeChanges(t, tc.status, `{"error":"no such report"}`, tc.reports)
			got := clitest.Run(t, "", strings.Fields("data-loss "+tc.args)...)
			if text := got.Stdout + got.Stderr; got.Code != tc.code || !strings.Contains(text, tc.words) || strings.Contains(text, "\x1b") {
				t.Errorf("%+v", got)
			}
			if all := strings.TrimSpace(strings.Join(*requests, "")); all != tc.asked {
				t.Errorf("the command has sent %q, want %q", all, tc.asked)
			}
		})
	}
}

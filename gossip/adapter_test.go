package gossip

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

// memberlist's errors and warnings are visible at the default log level, but the lines that every
// restart causes are not.
func TestMemberlistLogLevels(t *testing.T) {
	for line, level := range map[string]string{
		"[ERR] memberlist: no port":                            "WARN",
		"[WARN] memberlist: Rejected node n2":                  "INFO",
		"[WARN] memberlist: Refuting a dead message (from: x)": "",
		"[DEBUG] memberlist: Stream connection from=x":         "",
	} {
		var log bytes.Buffer
		slog.NewLogLogger(levelHandler{slog.NewTextHandler(&log, nil)}, slog.LevelDebug).Print(line)
		if got := log.String(); level == "" && got != "" || !strings.Contains(got, level) {
			t.Errorf("%s: %q, want level %q", line, got, level)
		}
	}
}

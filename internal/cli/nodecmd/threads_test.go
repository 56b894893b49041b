package nodecmd

import (
	"log/slog"
	"strings"
	"testing"

	"cartwheel/internal/base/threadlimit"
)

func TestOnlyATightLimitOnThreadsIsLogged(t *testing.T) {
	for _, test := range []struct {
		limit, warnings int
		text            string
	}{
		{922, 0, ""},
		{110, 1, "reads=11 opens=3 recommended_limit=922"},
		{63, 2, "minimum_limit=64"},
	} {
		var log strings.Builder
		fitDiskThreads(threadlimit.Limit{Max: test.limit, UsedByOthers: 10}, 16, slog.New(slog.NewTextHandler(&log, nil)))

		if got := log.String(); strings.Count(got, "level=WARN") != test.warnings || !strings.Contains(got, test.text) {
			t.Errorf("want %+v, got the log:\n%s", test, got)
		}
	}
}

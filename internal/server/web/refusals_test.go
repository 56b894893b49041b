package web

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/server/admission"
)

// newRefusedWrite returns the context of a write to the key "secret", and the log of its router.
func newRefusedWrite(bucket string) (*Context, *strings.Builder) {
	log := new(strings.Builder)
	c := &Context{router: NewRouter(Config{Logger: slog.New(slog.NewTextHandler(log, nil))})}
	c.turn.kind = admission.Write
	c.vars = map[string]string{"bucket": bucket, "key": "secret"}
	return c, log
}

func TestEachCauseOfRefusalsIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newRefusedWrite("b")
		for range 150 {
			c.reportRefusal(admission.ErrOverloaded)
			c.reportRefusal(admission.ErrHotKey)
			time.Sleep(time.Second)
		}

		for _, text := range []string{"because of an overload", "for a hot key"} {
			if lines := strings.Count(log.String(), text); lines != 3 {
				t.Errorf("%d lines say %q, want 3", lines, text)
			}
		}
	})
}

func TestRepeatedRefusalIsReportedWithoutAllocations(t *testing.T) {
	c, _ := newRefusedWrite("b")
	allocations := testing.AllocsPerRun(1000, func() { c.reportRefusal(admission.ErrHotKey) })
	if allocations != 0 {
		t.Errorf("%v allocations for each refusal", allocations)
	}
}

func TestHotKeyIsLoggedInOneShortLineWithoutTheKey(t *testing.T) {
	c, log := newRefusedWrite("a\n\x1b[31m" + strings.Repeat("b", 100_000))
	c.reportRefusal(admission.ErrHotKey)

	line := log.String()
	namesBucket := strings.Contains(line, `kind=write type=default bucket="a\n\x1b[31mbbb`)
	if !namesBucket || len(line) > 1000 || strings.Contains(line, "secret") {
		t.Errorf("the log has %.2000q", line)
	}
}

func TestOnlyRecentRefusalsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRefusedWrite("b")
		wantRecent := func(want string) {
			t.Helper()
			if got := fmt.Sprint(c.router.RecentRefusals()); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}

		c.reportRefusal(admission.ErrAbandoned)
		wantRecent("[] []")

		c.reportRefusal(admission.ErrHotKey)
		c.reportRefusal(admission.ErrOverloaded)
		c.turn.kind = admission.Scan
		c.reportRefusal(admission.ErrOverloaded)
		time.Sleep(9 * time.Second)
		wantRecent("[scan write] [write]")

		c.reportRefusal(admission.ErrOverloaded)
		time.Sleep(time.Second)
		wantRecent("[scan] []")
	})
}

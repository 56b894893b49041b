package logdedup

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

func TestRepeatedLinesAreSuppressedAndCounted(t *testing.T) {
	longtest.Heavy(t)
	var out bytes.Buffer
	dedup := NewHandler(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	now := time.Unix(1_000_000, 0)
	logLine := func(h slog.Handler, level slog.Level, text string, attrs ...slog.Attr) {
		r := slog.NewRecord(now, level, text, 0)
		r.AddAttrs(attrs...)
		if err := h.Handle(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(step string, want ...string) {
		t.Helper()
		var got []string
		for l := range strings.Lines(out.String()) {
			_, l, _ = strings.Cut(strings.TrimSpace(l), " level=")
			got = append(got, l)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: logged %q, want %q", step, got, want)
		}
		out.Reset()
	}
	n2, n3 := dedup.WithAttrs([]slog.Attr{slog.String("member", "n2")}), dedup.WithAttrs([]slog.Attr{slog.String("member", "n3")})
	for range 1000 {
		logLine(n2, slog.LevelWarn, "gone")
		logLine(n3, slog.LevelWarn, "gone")
	}
	expect("equal lines of two members", `WARN msg=gone member=n2`, `WARN msg=gone member=n3`)
	for i := range 100 {
		logLine(dedup, slog.LevelError, fmt.Sprintf("from port %d", i))
		logLine(dedup, slog.LevelInfo, "part", slog.Int("p", i))
	}
	want := []string{`ERROR msg="from port 0"`}
	for i := range maxVariants {
		want = append(want, fmt.Sprintf("INFO msg=part p=%d", i))
	}
	expect("lines that differ in a number", want...)
	logLine(dedup, slog.LevelDebug, "detail")
	logLine(dedup, slog.LevelDebug, "detail")
	expect("details", "DEBUG msg=detail", "DEBUG msg=detail")
	now = now.Add(window - 1)
	dedup.FlushExpired(now)
	expect("too early")
	now = now.Add(1)
	logLine(dedup, slog.LevelInfo, "another")
	expect("after a minute", `ERROR msg="from port 99" times=99 within=1m0s`, `WARN msg=gone member=n3 times=1998 within=1m0s`,
		"INFO msg=part p=99 times=95 within=1m0s", "INFO msg=another")
	logLine(n2, slog.LevelWarn, "gone")
	expect("again", "WARN msg=gone member=n2")
	for i := range 2 * maxMessages {
		logLine(dedup, slog.LevelInfo, "topic "+strings.Repeat("x", i))
	}
	if len(dedup.state.windows) > maxMessages || strings.Count(out.String(), "\n") != 2*maxMessages {
		t.Errorf("%d windows are open, %d lines were logged", len(dedup.state.windows), strings.Count(out.String(), "\n"))
	}
}

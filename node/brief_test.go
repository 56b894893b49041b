package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

//test:heavy
func TestBriefLog(t *testing.T) {
	var out bytes.Buffer
	b := newBrief(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	now := time.Unix(1_000_000, 0)
	say := func(h slog.Handler, level slog.Level, text string, attrs ...slog.Attr) {
		r := slog.NewRecord(now, level, text, 0)
		r.AddAttrs(attrs...)
		if err := h.Handle(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(what string, want ...string) {
		t.Helper()
		var got []string
		for l := range strings.Lines(out.String()) {
			_, l, _ = strings.Cut(strings.TrimSpace(l), " level=")
			got = append(got, l)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: said %q, want %q", what, got, want)
		}
		out.Reset()
	}
	n2, n3 := b.WithAttrs([]slog.Attr{slog.String("member", "n2")}), b.WithAttrs([]slog.Attr{slog.String("member", "n3")})
	for range 1000 {
		say(n2, slog.LevelWarn, "gone")
		say(n3, slog.LevelWarn, "gone")
	}
	expect("equal lines of two members", `WARN msg=gone member=n2`, `WARN msg=gone member=n3`)
	for i := range 100 {
		say(b, slog.LevelError, fmt.Sprintf("from port %d", i))
		say(b, slog.LevelInfo, "part", slog.Int("p", i))
	}
	want := []string{`ERROR msg="from port 0"`}
	for i := range briefLines {
		want = append(want, fmt.Sprintf("INFO msg=part p=%d", i))
	}
	expect("lines that differ in a number", want...)
	say(b, slog.LevelDebug, "detail")
	say(b, slog.LevelDebug, "detail")
	expect("details", "DEBUG msg=detail", "DEBUG msg=detail")
	now = now.Add(briefFor - 1)
	b.catchUp(now, briefFor)
	expect("too early")
	now = now.Add(1)
	say(b, slog.LevelInfo, "another")
	expect("after a minute", `ERROR msg="from port 99" times=99 within=1m0s`, `WARN msg=gone member=n3 times=1998 within=1m0s`,
		"INFO msg=part p=99 times=95 within=1m0s", "INFO msg=another")
	say(n2, slog.LevelWarn, "gone")
	expect("again", "WARN msg=gone member=n2")
	for i := range 2 * briefTopics {
		say(b, slog.LevelInfo, "topic "+strings.Repeat("x", i))
	}
	if len(b.topics) > briefTopics || strings.Count(out.String(), "\n") != 2*briefTopics {
		t.Errorf("%d topics are kept, %d lines were said", len(b.topics), strings.Count(out.String(), "\n"))
	}
}

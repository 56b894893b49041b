package check

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"cartwheel/client"
)

func TestVerifyComparesTheMirror(t *testing.T) {
	const (
		value = `[{"tag":"t","id":"0.1","digest":"d"}]`
		other = `[{"tag":"u","id":"0.0","digest":"d"}]`
		line  = `{"type":"mirror","workload":"feed","key":%q,"outcome":%q,"values":%s}` + "\n"
	)
	mirrored := func(key, outcome, values string) string { return fmt.Sprintf(line, key, outcome, values) }
	for _, tc := range []struct{ name, final, mirror, want string }{
		{"equal in the last round", value, mirrored("k", "ok", "[]") + mirrored("k", "ok", value), ""},
		{"deleted in both", "[]", mirrored("k", "ok", "[]"), ""},
		{"a missed write", value, mirrored("k", "ok", other), "missed"},
		{"a missed delete", "[]", mirrored("k", "ok", value), "missed"},
		{"an invented key", value, mirrored("k", "ok", value) + mirrored("j", "ok", value), "missed"},
		{"an incomplete mirror", "[]", mirrored("k", "unknown", "[]"), "unverified"},
		{"no mirror", "[]", "", "unverified"},
	} {
		history := `{"type":"write","workload":"feed","seq":1,"id":"0.1","key":"k","outcome":"ok","digest":"d"}
			{"type":"read","workload":"feed","client":-1,"seq":1,"key":"k","outcome":"ok","final":true,"round":1,"values":` + tc.final + "}\n" +
			tc.mirror + `{"type":"feed","feed":{"gone":2}}` + "\n" + `{"type":"end"}`
		report, err := Verify(func(yield func(Op, error) bool) { decodeHistory(strings.NewReader(history))(yield) })
		if err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		want := map[string]int{tc.want: 1}
		if delete(want, ""); !maps.Equal(report.Kinds, want) || report.Workloads[0].Feed.Gone != 2 {
			t.Errorf("%s: got %v and %+v, want %v", tc.name, report.Violations, report.Workloads[0].Feed, want)
		}
	}
}

func TestMirrorStartsAgainOnlyAfterGone(t *testing.T) {
	m := &mirror{values: map[string][]ObservedValue{"k": {{ID: "0.1"}}}}
	m.apply(client.Event{Cursor: "c", CaughtUp: true})
	if m.fail(errors.New("connection reset")); m.resume() != "c" || len(m.values) != 1 || !m.isComplete {
		t.Errorf("after a broken connection, the mirror is %+v", m)
	}
	if m.fail(client.ErrGone); m.resume() != client.SinceAll || len(m.values) != 0 || m.isComplete || m.counts.Gone != 1 {
		t.Errorf("after a 410, the mirror is %+v", m)
	}
}

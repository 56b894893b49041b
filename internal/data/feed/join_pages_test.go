package feed

import (
	"context"
	"testing"

	"cartwheel/internal/data/scan"
)

// Rows lists the keys as if their values were large.
func (l *listsByPlacement) Rows(ctx context.Context, q scan.Query, visit func([]scan.Row) error) error {
	return l.List(ctx, q, func(keys []string) error {
		rows := make([]scan.Row, len(keys))
		for i, key := range keys {
			rows[i].Key = key
		}
		return visit(rows)
	})
}

func TestJoinedPagesEndWhereAnUnfinishedListEnds(t *testing.T) {
	pageOf := func(keys string, hasValues bool) (page []scan.Row) {
		for _, key := range keys {
			page = append(page, scan.Row{Key: string(key), HasValues: hasValues})
		}
		return page
	}

	for _, c := range []struct {
		rows, others           string
		areLast, areOthersLast bool
		want                   string // a + marks a row with values
	}{
		{"ac", "bcd", true, true, "a+bc+d"},
		{"ac", "bcd", false, true, "a+bc+"},
		{"ace", "bd", true, false, "a+bc+d"},
		{"ace", "b", false, false, "a+b"},
		{"", "b", true, false, "b"},
	} {
		got := ""
		for _, row := range joinPages(pageOf(c.rows, true), pageOf(c.others, false), c.areLast, c.areOthersLast) {
			if got += row.Key; row.HasValues {
				got += "+"
			}
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

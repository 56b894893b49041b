package bulkcmd_test

import (
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestLoadFailsWithAdviceOnSlips(t *testing.T) {
	for _, row := range []struct{ in, flags, stored, advice string }{
		{"key,value\na,1\nTotal,1\n,\n", "", "1", `line 3: key "Total": the last row is named`},
		{"name;id\na;1\nb;2\nGrand Total:;3", "--key id --columns", "2", `key "3": the last row`},
		{"value,key\n1,a\n1,SUM\n", "", "1", `key "SUM": the last row`},
		{"key,value\na,1\nTotal,1\nb,2\n", "", "3", ""},
		{"key,value\na,1\ntotal,1\n", "", "2", ""},
		{"key,value\nTotal,1\n", "", "1", ""},
		{"group,id\nTotal,1\nTotal,2\n", "--key id --columns", "2", ""},
		{"[]", "--from consul", "0", "token may not read"},
		{`{"header":{"revision":1,"raft_term":2}}`, "--from etcd", "0", "--prefix"},
		{`[{"key":"k","flags":0,"value":""}]`, "--from consul", "1", ""},
		{"[]", "", "0", ""},
	} {
		clitest.StartFakeNode(t)
		r := clitest.Run(t, row.in, strings.Fields("load b - "+row.flags)...)
		want := exit.OK
		if row.advice != "" {
			want = exit.Failed
		}

		isStored := strings.HasPrefix(r.Stdout, "stored "+row.stored+", ")
		if r.Code != want || !isStored || !strings.Contains(r.Stderr, row.advice) {
			t.Errorf("%q: %+v", row.in, r)
		}
	}
}

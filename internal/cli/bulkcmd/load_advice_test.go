package bulkcmd_test

import (
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

const (
	mongoDocument = `{"_id":{"$oid":"a"},"n":{"$numberInt":"1"}}`
	dynamoItem    = `{"_id":{"S":"a"},"n":{"N":"1"}}`
	couchRow      = `{"id":"a","key":"a","value":{"rev":"1-x"},"doc":{"_id":"a","n":1}}`
)

func runLoad(t *testing.T, in, flags string) clitest.Result {
	t.Helper()
	return clitest.Run(t, in, strings.Fields("load b - "+flags)...)
}

// The test runs the command line that the message gives.
func TestLoadSuggestsAWorkingCommand(t *testing.T) {
	for _, in := range []string{
		mongoDocument, "[" + mongoDocument + "]", `{"Item":` + dynamoItem + "}", `{"Items":[` + dynamoItem + `],"Count":1}`,
		couchRow, `{"total_rows":1,"rows":[` + couchRow + "]}",
	} {
		for _, flags := range []string{"", "--key _id --columns", "--key Item --value x --replace", "--numbers n"} {
			f := clitest.StartFakeNode(t)
			message := runLoad(t, in, flags+" --w 1").Stderr
			_, command, _ := strings.Cut(message, ": cartwheel load b - ")
			command, _, _ = strings.Cut(command, "\n")
			if !strings.Contains(command, "--w=1") || strings.Contains(message, "--value id") || strings.Contains(message, "--replace") {
				t.Errorf("%s with %q: %s", in, flags, message)
			}
			got := runLoad(t, in, strings.Replace(command, "PARTITION_KEY", "_id", 1))
			values := f.Values("/buckets/b/keys/a")
			if got.Code != 0 || strings.Contains(got.Stderr, "looks like") || !slices.Equal(values, []string{`{"_id":"a","n":1}`}) {
				t.Errorf("%s with %q: %+v, stored %q", in, command, got, values)
			}
		}
	}
}

func TestLoadConvertsOnlyWithFrom(t *testing.T) {
	f := clitest.StartFakeNode(t)
	got := runLoad(t, `{"_id":"a","n":{"$numberInt":"1"}}`, "--key _id --columns")
	values := f.Values("/buckets/b/keys/a")
	if got.Code != 0 || !strings.Contains(got.Stderr, "--from mongodb") || !slices.Equal(values, []string{`{"n":{"$numberInt":"1"}}`}) {
		t.Errorf("%+v, stored %q", got, values)
	}
	if got := runLoad(t, `{"key":"k","value":{"Items":[`+dynamoItem+"]}}", ""); got.Code != 0 || got.Stderr != "" {
		t.Errorf("an ordinary record: %+v", got)
	}
}

func TestLoadNeverRecommendsReplaceForRepeatedKeys(t *testing.T) {
	const in = "key,value\na,1\na,2\n"
	for _, tc := range []struct{ in, flags, want string }{
		{in, "", `line 3: key "a": an earlier record has the same key (1 repetition in the input)`},
		{in + "truncated\n", "", "an earlier record has the same key"},
		{in, "--replace", "only the last record of each key was kept"},
	} {
		clitest.StartFakeNode(t).OmitContexts = true
		if got := runLoad(t, tc.in, tc.flags).Stderr; !strings.Contains(got, tc.want) || strings.Contains(got, "--replace") {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

func TestLoadWarnsOfIncompleteExports(t *testing.T) {
	const dynamo, couch = "--from dynamodb --key _id", "--from couchdb"
	for _, tc := range []struct{ in, flags, want string }{
		{`{"Items":[],"NextToken":"x"}`, dynamo, "ends with NextToken"},
		{`{"LastEvaluatedKey":` + dynamoItem + `,"Items":[]}`, dynamo, "ends with LastEvaluatedKey"},
		{`{"Items":[],"NextToken":"x"}{"Items":[],"NextToken":null}`, dynamo, ""},
		{`{"total_rows":2,"rows":[` + couchRow + "]}", couch, "only 1 of the database's 2 rows"},
		{`{"rows":[{"doc":{"_id":"a","_attachments":{"f":{"stub": true}}}}]}`, couch, "attachments=true"},
	} {
		clitest.StartFakeNode(t)
		got := runLoad(t, tc.in, tc.flags)
		if got.Code != 0 || !strings.Contains(got.Stderr, tc.want) || tc.want == "" && strings.Contains(got.Stderr, "ends with") {
			t.Errorf("%s: %+v", tc.in, got)
		}
	}
}

func TestLoadRejectsContradictoryFormats(t *testing.T) {
	clitest.StartFakeNode(t)
	for flags, want := range map[string]string{
		"--from redis":              "is not mongodb, dynamodb or couchdb",
		"--from dynamodb":           "--key PARTITION_KEY,SORT_KEY",
		"--from mongodb --columns":  "run: cartwheel load b - --from mongodb",
		"--numbers n --value n":     "cannot be combined with --value",
		"--numbers n --decimal dot": "is not point or comma",
		"--decimal comma":           "--numbers",
	} {
		runLoad(t, "", flags).Expect(t, flags, exit.Usage, "", want)
	}
}

func TestLoadNamesTheFlagForConsulAndEtcd(t *testing.T) {
	for from, in := range map[string]string{
		"consul": `[{"key":"a","flags":0,"value":"Z3JlZW4="}]`,
		"etcd":   `{"header":{"raft_term":2},"kvs":[{"key":"YQ==","create_revision":2,"value":"Z3JlZW4="}],"count":1}`,
	} {
		f := clitest.StartFakeNode(t)
		flag := "--from " + from
		advice := "run: cartwheel load b - " + flag + "\n"
		runLoad(t, in, "").Expect(t, from, exit.Failed, "", advice)
		runLoad(t, in, flag+" --key key").Expect(t, from, exit.Usage, "", advice)

		got := runLoad(t, in, flag)
		if values := f.Values("/buckets/b/keys/a"); got.Code != 0 || !slices.Equal(values, []string{"green"}) {
			t.Errorf("%s: %+v, stored %q", from, got, values)
		}

		got = runLoad(t, in, "--value value")
		if !strings.Contains(got.Stderr, "base64") || !strings.Contains(got.Stderr, advice) {
			t.Errorf("%s with --value: %+v", from, got)
		}
	}
}

package objects_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// reachOnly makes the writes of c fail as the coordinator's do if only so many of three owners are up.
func reachOnly(c *Cluster, owners int) {
	named := map[quorum.Level]int{quorum.LevelQuorum: 2, quorum.LevelAll: 3}
	c.OnPut = func(r quorum.PutRequest) (quorum.PutResult, error) {
		receipt := quorum.Receipt{Replicas: owners, Primaries: owners, N: 3, Ring: 17}
		for _, l := range []struct {
			name  string
			level quorum.Level
		}{{"PW", r.PW}, {"node_confirms", r.NodeConfirms}, {"DW", r.DW}, {"W", r.W}} {
			if want := cmp.Or(named[l.level], int(l.level)); want > owners {
				return quorum.PutResult{}, &quorum.UnsatisfiedError{Level: l.name, Got: owners, Want: want, Receipt: receipt,
					Causes: []error{errors.New("n3 is down")}}
			}
		}
		return quorum.PutResult{Receipt: receipt}, nil
	}
}

// A failed write says which quorums would succeed, and a write with those quorums does succeed.
func TestFailedWriteSuggestsQuorums(t *testing.T) {
	const explicit = " explicitly, so lowering only w does not help.\n"
	for _, test := range []struct {
		method, query, props string
		owners               int
		first, cause, with   string // with is "" if no smaller w or dw helps
	}{
		{"PUT", "", "", 1, "DW-value unsatisfied: 1/2", "", "w=1"},
		{"PUT", "w=all", "", 2, "W-value unsatisfied: 2/3", "", "w=2"},
		{"PUT", "w=all&dw=1", "", 1, "W-value unsatisfied: 1/3", "", "w=1"},
		{"PUT", "w=1&dw=2", "", 1, "DW-value unsatisfied: 1/2", "The request sets dw=2" + explicit, "dw=1"},
		{"PUT", "", `"dw":"quorum"`, 1, "DW-value unsatisfied: 1/2",
			"A property of the bucket or its type sets dw=quorum" + explicit, "w=1 and dw=1"},
		{"PUT", "consistency=quorum&w=1&pw=0", "", 1, "DW-value unsatisfied: 1/2", "The parameter consistency=quorum sets dw=quorum" + explicit, "dw=1"},
		{"DELETE", "", "", 1, "DW-value unsatisfied: 1/2", "", "rw=1"},
		{"DELETE", "r=1", "", 1, "DW-value unsatisfied: 1/2", "", "w=1"},
		{"PUT", "", "", 0, "DW-value unsatisfied: 0/2", "", ""},
		{"PUT", "pw=2", "", 1, "PW-value unsatisfied: 1/2", "", ""},
		{"PUT", "node_confirms=2", "", 1, "node_confirms-value unsatisfied: 1/2", "", ""},
	} {
		c := NewCluster(t)
		a := c.NewAPI(t)
		const key = "/buckets/b/keys/k?"
		WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{`+test.props+`}}`, "Content-Type", "application/json"), 204, "")
		WantResponse(t, Do(a, "PUT", key, "v", "Content-Type", "text/plain"), 204, "")
		reachOnly(c, test.owners)

		body := test.first + "\n" + test.cause
		if test.with != "" {
			body += "With " + test.with + " the request can succeed, but a write on fewer replicas is more easily lost or missed by a read.\n"
		}
		body += "Because: n3 is down\n"
		WantResponse(t, Do(a, test.method, key+test.query, "v", "Content-Type", "text/plain"), 503, body)

		line := map[string]string{"PUT": `{"op":"put","key":"k","value":"v"}`, "DELETE": `{"op":"delete","key":"k"}`}[test.method]
		var result struct{ Error string }
		batch := ReadText(t, Do(a, "POST", "/buckets/b/batch?"+test.query, line, "Content-Type", "application/x-ndjson"))
		if err := json.Unmarshal([]byte(batch), &result); err != nil || result.Error+"\n" != body {
			t.Errorf("%s ?%s in a batch: got %s, want the error %q", test.method, test.query, batch, body)
		}
		if test.with != "" { // of a repeated parameter, the first value is used
			query := strings.ReplaceAll(test.with, " and ", "&") + "&" + test.query
			WantResponse(t, Do(a, test.method, key+query, "v", "Content-Type", "text/plain"), 204, "")
		}
	}
}

// A delete without a context reads first. If that read fails, r=1 alone would only move the failure to the write.
func TestFailedReadOfDeleteSuggestsRW(t *testing.T) {
	c := NewCluster(t)
	c.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) {
		return quorum.DeleteResult{}, &quorum.UnsatisfiedError{Level: "R", Got: 1, Want: 2, R1Suffices: true}
	}
	a := c.NewAPI(t)
	WantMatch(t, Do(a, "DELETE", "/buckets/b/keys/k", ""), 503, `^R-value unsatisfied: 1/2\nWith rw=1 [^\n]*\n$`)
	WantMatch(t, Do(a, "DELETE", "/buckets/b/keys/k?w=1", ""), 503, `^R-value unsatisfied: 1/2\nWith r=1 [^\n]*\n$`)
}

// Riak's text for an invalid parameter comes first. The lines after it say how to correct the request.
func TestInvalidParametersAreExplained(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	for query, hint := range map[string]string{
		"r=4":                "The quorum r=4 is larger than the bucket's number of replicas (n_val=3).",
		"timeout=5s":         TimeoutHint + ".",
		"timeout=5000000000": "The timeout is out of range. Its unit is milliseconds, such as timeout=5000.",
		"r=QUORUM":           "The value must be in lower case: r=quorum.",
		"consistency=Quorum": "The value must be in lower case: consistency=quorum.",
		"consistency=QUORUM": "The value must be in lower case: consistency=quorum.",
		"consistency=LOCAL_QUORUM": "To set the quorum directly, use r=local_quorum for a read and w=local_quorum for a write." +
			" Add consistency=quorum to count only owners, as Cassandra does.",
		"consistency=ONE":    "To set the quorum directly, use r=one for a read and w=one for a write.",
		"r=MOST":             "",
		"consistency=strong": "",
	} {
		r := Do(a, "GET", "/buckets/b/keys/k?"+query, "")
		_, rest, _ := strings.Cut(ReadText(t, r), "\n")
		if r.StatusCode != 400 || strings.TrimSuffix(rest, "\n") != hint {
			t.Errorf("?%s: got %d with the hint %q, want 400 and %q", query, r.StatusCode, rest, cmp.Or(hint, "no hint"))
		}
	}
	WantResponse(t, Do(a, "GET", "/buckets/b/keys?keys=true&timeout=5s", ""), 400, `{"error":"Bad timeout value \"5s\". `+TimeoutHint+`"}`+"\n")

	c.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) {
		return quorum.DeleteResult{}, &quorum.LevelError{Level: "W", Value: 4, N: 3}
	}
	WantMatch(t, Do(a, "DELETE", "/buckets/b/keys/k?rw=4", ""), 400, `w=4 is larger .*\nFor a delete, rw sets both r and w\.\n$`)
	// The bucket's properties are not blamed for a quorum that the request sets.
	for _, query := range []string{"w=4", "r=1&rw=4"} {
		WantMatch(t, Do(a, "DELETE", "/buckets/b/keys/k?"+query, ""), 400, `w=4 is larger .*\n$`)
	}
}

func TestUnacceptableSiblingsPointToJSON(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const key = "/buckets/b/keys/k"
	WantResponse(t, Do(a, "PUT", key, "a", "Content-Type", "text/plain"), 204, "")
	WantMatch(t, Do(a, "GET", key, "", "Accept", "application/json"), 406, `^\{"error":"the stored value's content type`)
	WantResponse(t, Do(a, "PUT", key, "b", "Content-Type", "text/plain"), 204, "")
	WantMatch(t, Do(a, "GET", key, "", "Accept", "application/json"), 406, `has siblings.*\?format=json`)
	WantMatch(t, Do(a, "GET", key+"?format=json", "", "Accept", "application/json"), 200, `"a".*"b"|"b".*"a"`)
}

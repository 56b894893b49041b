package recordfile_test

import (
	"encoding/base64"
	"fmt"
	"maps"
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

var (
	fromConsul = recordfile.Options{From: recordfile.Consul}
	fromEtcd   = recordfile.Options{From: recordfile.Etcd}
)

const (
	consulEntry    = `{"key":"a/b","flags":0,"value":"Z3JlZW4="}`
	consulAPIEntry = `{"LockIndex":0,"Key":"dir/","Flags":0,"Value":null,"CreateIndex":5,"ModifyIndex":5}`
	etcdEntry      = `{"key":"YS9i","create_revision":2,"mod_revision":2,"version":1,"value":"Z3JlZW4="}`
	etcdEmptyEntry = `{"key":"L2U=","create_revision":"3","mod_revision":"3","version":"1"}`
	etcdHeader     = `"header":{"cluster_id":14841639068965178418,"member_id":1,"revision":9,"raft_term":2}`
)

func etcdResponse(entries, end string) string {
	return "{" + etcdHeader + `,"kvs":[` + entries + "]," + end + "}\n"
}

func TestConsulExports(t *testing.T) {
	expectRefusal(t, "[]", fromConsul, "no entries; check its prefix and its token")
	expectRecords(t, "[\n\t"+consulEntry+",\n"+consulAPIEntry+"]", fromConsul, "a/b=green", "dir/=")
	expectRecords(t, consulEntry+"\n"+`{"key":"e","value":"","namespace":"default"}`, fromConsul, "a/b=green", "e=")

	for in, want := range map[string]string{
		`{"key":"k","flags":0}`:              `no "value"`,
		`{"key":"k","value":"green"}`:        "not valid base64",
		`{"key":"k","value":7}`:              "cannot be a JSON number",
		`{"key":null,"value":""}`:            "missing or empty",
		`{"key":"k","value":"","Value":""}`:  "occurs twice",
		"\n":                                 "the input is empty",
		`{"key":"k","value":"","flags":0.5}`: "64-bit integer",
		`["a/b"]`:                            "expected a JSON object",
		etcdEntry:                            `no field "create_revision"`,
	} {
		expectRefusal(t, in, fromConsul, want)
	}
}

func TestConsulNamespacesAreNotMerged(t *testing.T) {
	for _, field := range []string{"namespace", "Partition"} {
		in := fmt.Sprintf(`[%s,{"key":"a/b","value":"",%q:"team"}]`, consulEntry, field)
		found, recordErrs, _, err := readAll(strings.NewReader(in), fromConsul)
		if err != nil || len(found) != 1 || !strings.Contains(fmt.Sprint(recordErrs), "its own bucket") {
			t.Errorf("%s: %v, %q, %v", field, found, recordErrs, err)
		}
	}
}

func TestEtcdExports(t *testing.T) {
	expectRefusal(t, "{"+etcdHeader+"}", fromEtcd, "no entries; check its prefix")
	expectRecords(t, etcdResponse(etcdEmptyEntry+","+etcdEntry, `"count":"2"`), fromEtcd, "/e=", "a/b=green")
	expectRecords(t, `{"key":"Yv8=","value":"AP8="}`, fromEtcd, "b\xff=\x00\xff")
	expectRecords(t, `[{"key":"L2U=","value":""}]`, fromEtcd, "/e=")

	for in, want := range map[string]string{
		etcdResponse(etcdEmptyEntry, `"count":1`):                  "--keys-only",
		strings.Repeat(`{"key":"L2U="}`+"\n", 100_000) + etcdEntry: "--keys-only",
		"{" + etcdHeader + `,"count":"8"}`:                         "only 0 of the 8 keys",
		"{" + etcdHeader + `,"members":[{}]}`:                      `the field "members"`,
		"{" + etcdHeader + `,"kvs":[` + etcdEmptyEntry:             "truncated",
		`{"code":11,"message":"future revision"}`:                  "future revision",
		`{"key":"a/b","value":""}`:                                 `"key" is not valid base64`,
		consulEntry:                                                `no field "flags"`,
	} {
		expectRefusal(t, in, fromEtcd, want)
	}
}

func TestEntriesKeepTheirBytes(t *testing.T) {
	for body, want := range map[string]string{
		"": recordfile.TextType, "8080": recordfile.TextType, "[é]\r\n": recordfile.TextType,
		" {\"a\": 1.50}\n": recordfile.JSONType, "[1]": recordfile.JSONType,
		"\xff": recordfile.BinaryType, "k8s\x00": recordfile.BinaryType,
	} {
		in := fmt.Sprintf(`{"key":"k","value":%q}`, base64.StdEncoding.EncodeToString([]byte(body)))
		found, _, _, err := readAll(strings.NewReader(in), fromConsul)
		if err != nil || len(found) != 1 {
			t.Fatalf("%q: %v, %v", body, found, err)
		}
		if v := found[0].Values[0]; string(v.Body) != body || v.ContentType != want {
			t.Errorf("%q became %q of type %s, want %s", body, v.Body, v.ContentType, want)
		}
	}
}

func TestEntriesKeepTheirAttributes(t *testing.T) {
	type meta = map[string]string
	for in, want := range map[string]meta{
		consulEntry: nil,
		`{"key":"k","value":"","flags":18446744073709551615}`:    {"consul-flags": "18446744073709551615"},
		`{"key":"k","value":"","namespace":"n","partition":"p"}`: {"consul-namespace": "n", "consul-partition": "p"},
	} {
		found, _, _, err := readAll(strings.NewReader(in), fromConsul)
		if err != nil || len(found) != 1 || !maps.Equal(found[0].Values[0].Meta, want) {
			t.Errorf("%s: %+v, %v", in, found, err)
		}
	}
}

func TestEntriesThatWouldChangeAreRefused(t *testing.T) {
	expectRefusal(t, `{"Key":"k","Value":"","Session":"s"}`, fromConsul, "a session holds the key")
	expectRefusal(t, `{"key":"b\ufffd","value":""}`, fromConsul, "U+FFFD")
	expectRefusal(t, `{"key":"YS9i","value":"","lease":7587899943684010252}`, fromEtcd, "the key has a lease")

	expectRecords(t, `{"Key":"k","Value":"","Session":""}`, fromConsul, "k=")
	expectRecords(t, `{"key":"YS9i","value":"","lease":"0"}`, fromEtcd, "a/b=")
}

func TestEntriesAreStreamed(t *testing.T) {
	for from, in := range map[recordfile.Database]string{
		recordfile.Consul: "[" + strings.Repeat(consulEntry+",", 20_000),
		recordfile.Etcd:   "{" + etcdHeader + `,"kvs":[` + strings.Repeat(etcdEntry+",", 20_000),
	} {
		r, err := recordfile.NewReader(strings.NewReader(in), recordfile.Options{From: from})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Next(); err != nil || r.Bytes() > 128<<10 {
			t.Errorf("%s: the first record took %d bytes: %v", from, r.Bytes(), err)
		}
	}
}

func TestEntriesAreRecognized(t *testing.T) {
	longEntry := `{"key":"k","flags":0,"value":"` + strings.Repeat("AAAA", 50_000) + `"}`
	for _, in := range []string{consulEntry, consulAPIEntry, longEntry} {
		expectRefusal(t, "["+in+"]", recordfile.Options{}, "--from consul")
	}
	for _, in := range []string{etcdEntry, etcdEmptyEntry, etcdResponse(etcdEntry, `"count":1`), "{" + etcdHeader + "}"} {
		expectRefusal(t, in, recordfile.Options{}, "--from etcd")
	}

	for _, in := range []string{
		`{"key":"k","flags":0,"value":"green"}`, `{"key":"k","flags":"rw","value":"text"}`, `{"key":"k","flags":0,"value":"text","n":1}`,
	} {
		expectRefusal(t, in, recordfile.Options{}, "--value FIELD")
	}
	expectRecords(t, `{"key":"k","flags":0,"value":"text"}`, recordfile.Options{Value: "value"}, "k=text")
	expectRecords(t, consulEntry, recordfile.Options{Columns: true}, `a/b={"flags":0,"value":"Z3JlZW4="}`)
	expectRecords(t, `{"key":"k","value":{`+etcdHeader+"}}", recordfile.Options{}, "k={"+etcdHeader+"}")
}

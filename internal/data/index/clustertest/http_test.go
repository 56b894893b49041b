package clustertest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/nodetest"
)

// wantObjectsLikeReads checks that a query returns n objects, each of which equals the JSON form of a read.
func wantObjectsLikeReads(m *nodetest.Node, bucket, query string, n int) {
	m.Env.T.Helper()
	objects := m.AwaitPage(bucket + query).Objects
	if len(objects) != n {
		m.Env.T.Errorf("%s%s: got %d objects, want %d", bucket, query, len(objects), n)
	}
	for _, got := range objects {
		var want map[string]any
		resp := m.Want(http.StatusOK, "GET", fmt.Sprint(bucket, "/keys/", got["key"], "?format=json"), "")
		err := json.Unmarshal([]byte(resp.Body), &want)
		delete(want, "receipt")
		delete(got, "term")
		if err != nil || !reflect.DeepEqual(got, want) {
			m.Env.T.Errorf("%s%s: got %v, but a read returns %v: %v", bucket, query, got, want, err)
		}
	}
}

func TestDeclaredIndexesOverHTTP(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m := nodes[0]
		const bucket, declaration = "/buckets/b", `{"props":{"allow_mult":true,"indexes":{"n_num":"/n"}}}`
		put := func(bucket, key, value string, headers ...string) {
			m.Want(http.StatusNoContent, "PUT", bucket+"/keys/"+key+"?w=all", value, nodetest.WithHeaders(nodetest.AsJSON, headers...)...)
		}
		put(bucket, "old", `{"n":2.50}`)
		put(bucket, "broken", `{"n":`)
		nodetest.WantContains(t, m.Want(http.StatusBadRequest, "GET", bucket+"/index/n_num/1", ""), `{"props":{"indexes":{"n_num":`)
		m.Want(http.StatusNoContent, "PUT", bucket+"/props", declaration, nodetest.AsJSON...)
		env.Await("the index to be ready", func() bool {
			return nodes[1].Want(http.StatusOK, "GET", bucket+"/index", "").Body == `{"indexes":{"n_num":{"from":"/n","state":"ready","done":1}}}`+"\n"
		})
		put(bucket, "siblings", `{"n":-1}`)
		put(bucket, "siblings", `{"n":10}`)
		put(bucket, "expiring", `{"n":3}`, "X-Cartwheel-Expires", "+2s")

		const all = "/index/n_num/-1e3/1e3"
		first := m.AwaitPage(bucket + all + "?max_results=2&values=true")
		if len(first.Objects) != 2 || first.Objects[0]["status"] != 300.0 || first.Objects[1]["term"] != "2.5" {
			t.Errorf("the first page is %+v", first)
		}
		nodes[2].WantKeys(bucket+all+"?continuation="+first.Continuation, "expiring siblings")
		time.Sleep(2 * time.Second)
		m.WantKeys(bucket+all, "siblings old siblings")
		wantObjectsLikeReads(m, bucket, all+"?values=true", 3)
		wantObjectsLikeReads(m, bucket, "/keys?keys=true&values=true&prefix=s", 1)
		m.SetProps(http.StatusNoContent, "b", `{"resolve":"lww"}`)
		wantObjectsLikeReads(m, bucket, all+"?values=true", 2)

		const consistent, set = "/types/consistent/buckets/b", "/types/sets/buckets/b"
		put(consistent, "k", `{"n":1}`)
		m.Want(http.StatusNoContent, "PUT", consistent+"/props", declaration, nodetest.AsJSON...)
		wantObjectsLikeReads(m, consistent, all+"?values=true", 1)
		wantObjectsLikeReads(m, consistent, "/index/$key/k?values=true", 1)
		m.Want(http.StatusNoContent, "POST", set+"/datatypes/k", `{"add":"tea"}`, nodetest.AsJSON...)
		wantObjectsLikeReads(m, set, "/index/$bucket/_?values=true", 1)

		manyTerms := func(n int) string { return `{"n":[5` + strings.Repeat(",5", n-1) + "]}" }
		for _, bucket := range []string{bucket, consistent} {
			nodetest.WantContains(t, m.Want(http.StatusBadRequest, "PUT", bucket+"/keys/many", manyTerms(1001), nodetest.AsJSON...), "1001 terms")
			line := fmt.Sprintf(`{"op":"put","key":"many","value":%q}`, manyTerms(1001))
			nodetest.WantContains(t, m.Want(http.StatusOK, "POST", bucket+"/batch", line, nodetest.AsBatch...), "1001 terms")
			m.Want(http.StatusNotFound, "GET", bucket+"/keys/many", "")
			put(bucket, "many", manyTerms(1000))
		}

		nodes[2].Stop()
		m.WantKeys(bucket+all, "old many siblings")
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", bucket+"/index", ""), `"unreachable":["n3"]`)
		nodes[1].Stop()
		if resp := m.Want(http.StatusServiceUnavailable, "GET", bucket+all, ""); resp.Header.Get("Retry-After") == "" {
			t.Errorf("the error has no Retry-After: %v", resp)
		}
	})
}

// An older version has stored the property indexes like any unknown property.
func TestFreePropertyIndexesDeclaresNothing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		older, err := props.NewTable(props.Config{Node: m.Self().UUID, Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
		if err != nil {
			t.Fatal(err)
		}
		change, err := props.ParseChange("default", "b", []byte(`{"props":{"unknown":{"f_bin":"/f"}}}`))
		if err != nil {
			t.Fatal(err)
		}
		delta, err := older.Apply(change)
		if err == nil {
			err = m.Props.Merge(bytes.ReplaceAll(delta, []byte("unknown"), []byte("indexes")))
		}
		if err != nil {
			t.Fatal(err)
		}
		m.Put("k", `{"f":"t"}`)
		shown := m.Want(http.StatusOK, "GET", "/buckets/b/props", "")
		nodetest.WantContains(t, shown, `"indexes":{"f_bin":"/f"}`)
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/props", shown.Body, nodetest.AsJSON...)
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets/b/index", ""), `{"indexes":{}}`)
		m.WantKeys("/buckets/b/index/f_bin/t", "")
	})
}

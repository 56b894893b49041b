package node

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
)

// indexPage is the response to a query or a list with values.
type indexPage struct {
	Keys         []string
	Objects      []map[string]any
	Continuation string
}

// awaitPage returns the response to a query, which may fail with 503 for a while.
func (m *testNode) awaitPage(path string) (page indexPage) {
	m.env.t.Helper()
	var resp response
	m.env.await("a complete response to "+path, func() bool {
		var err error
		resp, err = m.request("GET", path, "")
		return err == nil && resp.status != http.StatusServiceUnavailable
	})
	if err := json.Unmarshal([]byte(resp.body), &page); err != nil || resp.status != http.StatusOK {
		m.env.t.Fatalf("%s: %v: %v", path, resp, err)
	}
	return page
}

func (m *testNode) wantKeys(path, want string) {
	m.env.t.Helper()
	if got := strings.Join(m.awaitPage(path).Keys, " "); got != want {
		m.env.t.Errorf("%s: got the keys %q, want %q", path, got, want)
	}
}

// wantObjectsLikeReads checks that a query returns n objects, each of which equals the JSON form of a read.
func (m *testNode) wantObjectsLikeReads(bucket, query string, n int) {
	m.env.t.Helper()
	objects := m.awaitPage(bucket + query).Objects
	if len(objects) != n {
		m.env.t.Errorf("%s%s: got %d objects, want %d", bucket, query, len(objects), n)
	}
	for _, got := range objects {
		var want map[string]any
		resp := m.want(http.StatusOK, "GET", fmt.Sprint(bucket, "/keys/", got["key"], "?format=json"), "")
		err := json.Unmarshal([]byte(resp.body), &want)
		delete(want, "receipt")
		if delete(got, "term"); err != nil || !reflect.DeepEqual(got, want) {
			m.env.t.Errorf("%s%s: got %v, but a read returns %v: %v", bucket, query, got, want, err)
		}
	}
}

func TestDeclaredIndexesOverHTTP(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		m := nodes[0]
		const bucket, declaration = "/buckets/b", `{"props":{"allow_mult":true,"indexes":{"n_num":"/n"}}}`
		put := func(bucket, key, value string, headers ...string) {
			m.want(http.StatusNoContent, "PUT", bucket+"/keys/"+key+"?w=all", value, withHeaders(asProps, headers...)...)
		}
		put(bucket, "old", `{"n":2.50}`)
		put(bucket, "broken", `{"n":`)
		wantContains(t, m.want(http.StatusBadRequest, "GET", bucket+"/index/n_num/1", ""), `{"props":{"indexes":{"n_num":`)
		m.want(http.StatusNoContent, "PUT", bucket+"/props", declaration, asProps...)
		env.await("the index to be ready", func() bool {
			return nodes[1].want(http.StatusOK, "GET", bucket+"/index", "").body == `{"indexes":{"n_num":{"from":"/n","state":"ready","done":1}}}`+"\n"
		})
		put(bucket, "siblings", `{"n":-1}`)
		put(bucket, "siblings", `{"n":10}`)
		put(bucket, "expiring", `{"n":3}`, "X-Cartwheel-Expires", "+2s")

		const all = "/index/n_num/-1e3/1e3"
		first := m.awaitPage(bucket + all + "?max_results=2&values=true")
		if len(first.Objects) != 2 || first.Objects[0]["status"] != 300.0 || first.Objects[1]["term"] != "2.5" {
			t.Errorf("the first page is %+v", first)
		}
		nodes[2].wantKeys(bucket+all+"?continuation="+first.Continuation, "expiring siblings")
		time.Sleep(2 * time.Second)
		m.wantKeys(bucket+all, "siblings old siblings")
		m.wantObjectsLikeReads(bucket, all+"?values=true", 3)
		m.wantObjectsLikeReads(bucket, "/keys?keys=true&values=true&prefix=s", 1)
		m.setProps(http.StatusNoContent, "b", `{"resolve":"lww"}`)
		m.wantObjectsLikeReads(bucket, all+"?values=true", 2)

		const consistent, set = "/types/consistent/buckets/b", "/types/sets/buckets/b"
		put(consistent, "k", `{"n":1}`)
		m.want(http.StatusNoContent, "PUT", consistent+"/props", declaration, asProps...)
		m.wantObjectsLikeReads(consistent, all+"?values=true", 1)
		m.wantObjectsLikeReads(consistent, "/index/$key/k?values=true", 1)
		m.want(http.StatusNoContent, "POST", set+"/datatypes/k", `{"add":"tea"}`, asProps...)
		m.wantObjectsLikeReads(set, "/index/$bucket/_?values=true", 1)

		manyTerms := func(n int) string { return `{"n":[5` + strings.Repeat(",5", n-1) + "]}" }
		for _, bucket := range []string{bucket, consistent} {
			wantContains(t, m.want(http.StatusBadRequest, "PUT", bucket+"/keys/many", manyTerms(1001), asProps...), "1001 terms")
			line := fmt.Sprintf(`{"op":"put","key":"many","value":%q}`, manyTerms(1001))
			wantContains(t, m.want(http.StatusOK, "POST", bucket+"/batch", line, asBatch...), "1001 terms")
			m.want(http.StatusNotFound, "GET", bucket+"/keys/many", "")
			put(bucket, "many", manyTerms(1000))
		}

		nodes[2].stop()
		m.wantKeys(bucket+all, "old many siblings")
		wantContains(t, m.want(http.StatusOK, "GET", bucket+"/index", ""), `"unreachable":["n3"]`)
		nodes[1].stop()
		if resp := m.want(http.StatusServiceUnavailable, "GET", bucket+all, ""); resp.header.Get("Retry-After") == "" {
			t.Errorf("the error has no Retry-After: %v", resp)
		}
	})
}

// An older version has stored the property indexes like any unknown property.
func TestFreePropertyIndexesDeclaresNothing(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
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
			err = m.props.Merge(bytes.ReplaceAll(delta, []byte("unknown"), []byte("indexes")))
		}
		if err != nil {
			t.Fatal(err)
		}
		m.put("k", `{"f":"t"}`)
		shown := m.want(http.StatusOK, "GET", "/buckets/b/props", "")
		wantContains(t, shown, `"indexes":{"f_bin":"/f"}`)
		m.want(http.StatusNoContent, "PUT", "/buckets/b/props", shown.body, asProps...)
		wantContains(t, m.want(http.StatusOK, "GET", "/buckets/b/index", ""), `{"indexes":{}}`)
		m.wantKeys("/buckets/b/index/f_bin/t", "")
	})
}

// checkIndexes covers the routes for secondary indexes.
func (d *apiDriver) checkIndexes() {
	d.t.Helper()
	for _, root := range []string{"/buckets/", "/types/T/buckets/"} {
		d.setProps(root+"indexed", `{"indexes":{"f_bin":"/f","pair_bin":["/f","/g"]}}`)
		d.send(204, "PUT", root+"indexed/keys/k", `{"f":"t"}`, asProps...)
		d.node.wantKeys(root+"indexed/index/f_bin/t", "k")
		d.send(200, "GET", root+"indexed/index?count_terms=true", "")
		for _, path := range []string{"/index", "/index/f_bin/t", "/index/f_bin/a/z"} {
			for _, m := range []string{"GET", "HEAD"} {
				for _, query := range []string{"", "?return_terms=true&max_results=1", "?values=true", "?stream=true", "?unknown=1"} {
					d.send(200, m, root+"indexed"+path+query, "")
				}
				d.send(400, m, root+"indexed"+path+"?consistency=linearizable", "")
				d.send(414, m, root+longName+path, "")
				d.sendTo(d.unready, 503, m, inDefaultType(root+"indexed"+path+"?values=true"), "")
				d.send(404, m, "/types/U/buckets/indexed"+path, "")
			}
		}
	}
}

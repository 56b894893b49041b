package bulk

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/client"
)

func TestSpoolReturnsEachKeyOnceInSmallRanges(t *testing.T) {
	s, err := newKeySpool()
	if err != nil {
		t.Fatal(err)
	}
	defer s.file.Close()
	for i := range 3000 {
		if err := s.add(fmt.Sprint("a key with\na line end, and longer than a hash ", i%2000)); err != nil {
			t.Fatal(err)
		}
	}
	seen, given := map[string]bool{}, 0
	for from := uint64(0); from < endRank; {
		var keys []rankedKey
		if keys, from, err = s.readRange(from, 10_000); err != nil || len(keys) > 200 {
			t.Fatalf("%d keys at once, %v", len(keys), err)
		}
		for _, k := range keys {
			seen[k.key] = true
			given++
		}
	}
	if len(seen) != 2000 || given != 2000 {
		t.Errorf("%d keys, %d different ones", given, len(seen))
	}
}

func TestRiakListIsCompleteOrAnError(t *testing.T) {
	for body, complete := range map[string]bool{
		`{"keys":[]}{"keys":["a"]}{"keys":[]}`: true, `{"buckets":[]}`: true,
		``: false, `{}`: false, `<html>`: false, `{"keys":[]}{"keys":["a"]}`: false, `{"keys":[]}{"ke`: false,
		`{"keys":[]}{"error":"timeout"}`: false, `{"error":["x"]}{"keys":[]}`: false,
	} {
		if err := readList(strings.NewReader(body), func(string) error { return nil }); (err == nil) != complete {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func TestImportIsNotVerifiedWithTooFewKeys(t *testing.T) {
	for here, want := range map[int64]bool{2: false, 3: true, 4: true} {
		if got := (ImportResult{Copied: 2, Same: 1, Deleted: 5, InCartwheel: here}).Verified(); got != want {
			t.Errorf("3 keys in Riak, %d here: verified is %t", here, got)
		}
	}
}

// After a bucket is dropped, a key can look unwritten while one owner still has its tombstone,
// which remembers the earlier request ids.
func TestReplaceUsesNewRequestIDs(t *testing.T) {
	requestIDs := make(chan string, 3)
	srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Cartwheel-Receipt", "n=3")
		if r.Method == http.MethodGet {
			http.Error(w, "not found", http.StatusNotFound)
			return
		}
		requestIDs <- r.Header.Get("X-Cartwheel-Request-Id")
		w.WriteHeader(http.StatusNoContent)
	}))
	to, err := client.New(client.Config{Endpoints: []string{srv.URL}, Retries: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	seen := map[string]bool{}
	for _, replace := range []bool{false, true, true} {
		c := keyCopy{to: &storer{client: to}, key: client.Key{Bucket: "b", Key: "k"}, replace: replace, values: []client.Value{{}}}
		if err := c.copyOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		seen[<-requestIDs] = true
	}
	if len(seen) != 3 {
		t.Errorf("three imports used the request ids %v", seen)
	}
}

// Riak sends the metadata of Protocol Buffers clients as headers without a prefix. A proxy's
// headers, which are in every response, are not metadata.
func TestImportKeepsMetadataWithoutAPrefix(t *testing.T) {
	srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("X-Request-Id", r.URL.Path)
		if r.URL.Path == "/ping" {
			fmt.Fprint(w, "OK")
			return
		}
		if strings.HasSuffix(r.URL.Path, "/props") {
			fmt.Fprint(w, `{"props":{}}`)
			return
		}
		h.Set("X-Riak-Vclock", "AA==")
		if r.FormValue("vtag") == "1" {
			fmt.Fprint(w, "\r\n")
			return
		}
		if strings.HasSuffix(r.URL.Path, "/one") {
			for _, name := range []string{"Colour", "X-Riak-Meta-Size", "X-Riak-Index-A_bin", "Etag", "Vary", "Server", "Last-Modified"} {
				h.Set(name, "v")
			}
			return
		}
		h.Set("Content-Type", "multipart/mixed; boundary=B")
		w.WriteHeader(http.StatusMultipleChoices)
		fmt.Fprint(w, "\r\n--B\r\nContent-Type: a/b\r\nEtag: 1\r\nColour: red\r\n\r\n\r\n\r\n--B\r\nEtag: 2\r\nX-Riak-Deleted: true\r\n\r\n")
		if !strings.HasSuffix(r.URL.Path, "/cut") {
			fmt.Fprint(w, "\r\n--B--\r\n")
		}
	}))
	from, err := NewRiak(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	bucket := client.Bucket{Name: "b"}
	if _, err := (&Importer{From: from}).riakProperties(t.Context(), bucket); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"one": `"" map[colour:v size:v]`, "two": `"\r\n" map[colour:red]`, "cut": ""} {
		o, err := from.getObject(t.Context(), bucket.Key(key))
		got := ""
		for _, v := range o.values {
			got += fmt.Sprintf("%q %v", v.Body, v.Meta)
		}
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %s, %v; want %s", key, got, err, want)
		}
	}
}

// Riak returns 404 for a quorum read as soon as two of three replicas lack the key.
func TestImportFindsAKeyThatOneReplicaHas(t *testing.T) {
	srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, readsOne := w.Header(), r.FormValue("r") == "1" && r.FormValue("notfound_ok") == "false" && r.FormValue("pr") == "0"
		h.Set("Server", "MochiWeb/1.1 WebMachine/1.10.9")
		if r.Header.Get("X-Riak-URL-Encoding") != "on" {
			t.Errorf("%s: the request lacks X-Riak-URL-Encoding", r.URL)
		}
		switch key := path.Base(r.URL.Path); {
		case key == "keys":
			fmt.Fprint(w, `{"keys":[]}`)
		case key == "deleted" && !readsOne:
			h.Set("X-Riak-Vclock", "AA==")
			h.Set("X-Riak-Deleted", "true")
			http.Error(w, "not found", http.StatusNotFound)
		case key == "reaped" || !readsOne:
			http.Error(w, "not found", http.StatusNotFound)
		default: // the only replica of "lone", or a stale replica of "deleted"
			h.Set("X-Riak-Vclock", "AA==")
			fmt.Fprint(w, "value")
		}
	}))
	from, err := NewRiak(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	bucket := client.Bucket{Name: "b"}
	if err := from.listNames(t.Context(), bucket, func() {}, func(string) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]int{"lone": 1, "deleted": 0, "reaped": 0} {
		if o, err := from.getObject(t.Context(), bucket.Key(key)); err != nil || len(o.values) != want {
			t.Errorf("%s: got %d values, %v; want %d", key, len(o.values), err, want)
		}
	}
}

func TestImportRefusesAPlainTypeWithABuiltInName(t *testing.T) {
	for _, tc := range []struct {
		name, inRiak, inCartwheel string
		dataType                  client.DataType
		isRefused                 bool
		creations                 int64
	}{
		{name: "maps", inRiak: `{}`, isRefused: true},
		{name: "consistent", inRiak: `{"consistent":false}`, isRefused: true},
		{name: "maps", inRiak: `{}`, inCartwheel: `"maps"`},
		{name: "maps", inRiak: `{"datatype":"map"}`, dataType: client.TypeMap, creations: 1},
		{name: "consistent", inRiak: `{"consistent":true}`, creations: 1},
		{name: "atlas", inRiak: `{}`, creations: 1},
	} {
		var creations atomic.Int64
		srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("X-Cartwheel-Receipt", "n=3")
			switch {
			case r.Method == http.MethodPut:
				creations.Add(1)
				w.WriteHeader(http.StatusNoContent)
			case strings.HasSuffix(r.URL.Path, "/types"):
				fmt.Fprintf(w, `{"types":[%s]}`, tc.inCartwheel)
			default:
				fmt.Fprintf(w, `{"props":%s}`, tc.inRiak)
			}
		}))
		from, err := NewRiak(srv.URL)
		if err != nil {
			t.Fatal(err)
		}
		to, err := client.New(client.Config{Endpoints: []string{srv.URL}, Retries: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()

		m := Importer{From: from, Client: to, Type: tc.name, dataType: tc.dataType}
		_, err = m.ensureBucketType(t.Context())
		isRefused := err != nil && strings.Contains(err.Error(), "belongs to a built-in type")
		if isRefused != tc.isRefused || err != nil && !isRefused || creations.Load() != tc.creations {
			t.Errorf("%+v: got %v after %d creations", tc, err, creations.Load())
		}
	}
}

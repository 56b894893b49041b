package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// TestExportAndLoad exports a bucket with every kind of object, loads the file into an empty
// cluster, and checks that an export of that cluster is equal. When the file is loaded into its
// source cluster, it must replace the exported values but keep newer values.
func TestExportAndLoad(t *testing.T) {
	t.Parallel()
	from, to := lab.StartCluster(t, 1)[0], lab.StartCluster(t, 1)[0]
	c, err := client.New(client.Config{Endpoints: []string{from.HTTP}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	put := func(key string, v client.Value) {
		t.Helper()
		if _, err := c.Put(t.Context(), client.Key{Bucket: "b", Key: key}, v, client.PutOptions{AddSibling: true}); err != nil {
			t.Fatal(err)
		}
	}
	put("text", client.Value{ContentType: "text/plain; charset=utf-8", Body: []byte("<я>\r\n")})
	put("json", client.Value{ContentType: "application/json", Body: []byte(`{"a": 1.50}`)})
	put("binary", client.Value{Body: []byte("\x00\xff")})
	put("empty", client.Value{})
	put("escaped", client.Value{ContentType: "text/plain", Body: []byte(strings.Repeat("\x01", 1<<20))})
	put("\xff\x00/", client.Value{ContentType: "text/plain", Body: []byte("a key of bytes")})
	put("metadata", client.Value{ContentType: "a/b", ContentEncoding: "gzip", Body: []byte("\x1f\x8b"), Meta: map[string]string{"colour": "red"},
		Extra: http.Header{"Link": {`</buckets/b/keys/text>; riaktag="t"`}, "X-Riak-Index-Age_int": {"7", "8"}}})
	put("siblings", client.Value{ContentType: "text/plain", Body: []byte("one")})
	put("siblings", client.Value{ContentType: "text/plain", Body: []byte("two"), Meta: map[string]string{"a": "b"}})
	if _, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"put", "b", "ending", "x", "--ttl", "7d", "--endpoint", from.HTTP}}); code != 0 {
		t.Fatalf("put with --ttl: exit code %d", code)
	}
	put("deleted", client.Value{Body: []byte("x")})
	if _, err := c.Delete(t.Context(), client.Key{Bucket: "b", Key: "deleted"}, client.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for i := range 500 {
		put(fmt.Sprintf("many-%03d", i), client.Value{ContentType: "text/plain", Body: fmt.Append(nil, i)})
	}

	file, objects := exportBucket(t, from)
	if expiring := strings.Count(fmt.Sprint(objects), "expires:"); len(objects) != 509 || expiring != 1 {
		t.Fatalf("%d keys were exported, %d with an expiry time", len(objects), expiring)
	}
	loadFile(t, to, file)
	if _, loaded := exportBucket(t, to); !reflect.DeepEqual(loaded, objects) {
		t.Errorf("what was loaded is not what was exported:\n%.2000v\n%.2000v", loaded, objects)
	}

	put("text", client.Value{ContentType: "text/plain", Body: []byte("newer")})
	if _, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{"load", "b", file, "--endpoint", from.HTTP}}); code != 1 {
		t.Errorf("a load into a key with a newer value has the exit code %d", code)
	}
	_, again := exportBucket(t, from)
	if len(again["text"]) != 2 {
		t.Errorf("the newer value and the exported one should still be siblings: %v", again["text"])
	}
	again["text"] = objects["text"]
	if !reflect.DeepEqual(again, objects) {
		t.Errorf("loaded again:\n%.2000v\n%.2000v", again, objects)
	}
}

// exportBucket exports the bucket "b" to a file. It returns the file's path, and the sorted values
// of each key without their context.
func exportBucket(t *testing.T, n *e2e.Node) (file string, objects map[string][]string) {
	t.Helper()
	p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{"export", "b", "--endpoint", "http://" + n.HTTP}})
	if code != 0 {
		t.Fatalf("export: exit code %d: %s", code, p.Stderr.String())
	}
	text := p.Stdout.String()
	file = filepath.Join(t.TempDir(), "b.jsonl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	objects = map[string][]string{}
	for line := range strings.Lines(text) {
		var o map[string]json.RawMessage
		if err := json.Unmarshal([]byte(line), &o); err != nil {
			t.Fatal(err)
		}
		key := strings.Trim(string(o["key"])+string(o["key_base64"]), `"`)
		if o["context"] == nil {
			t.Errorf("%s has no context", key)
		}
		var siblings []json.RawMessage
		if o["siblings"] != nil {
			if err := json.Unmarshal(o["siblings"], &siblings); err != nil {
				t.Fatal(err)
			}
		}
		for _, s := range siblings {
			objects[key] = append(objects[key], string(s))
		}
		if len(siblings) == 0 {
			delete(o, "context")
			objects[key] = []string{fmt.Sprintf("%s", o)}
		}
		slices.Sort(objects[key])
	}
	return file, objects
}

func loadFile(t *testing.T, n *e2e.Node, file string) {
	t.Helper()
	p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{"load", "b", file, "--endpoint", "http://" + n.HTTP}})
	if code != 0 {
		t.Fatalf("load: exit code %d: %s", code, p.Stderr.String())
	}
}

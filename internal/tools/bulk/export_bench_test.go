package bulk

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/internal/tools/recordfile"
)

// BenchmarkExport measures the command's work for a list of 20,000 JSON values of 100 bytes, which a stub sends.
func BenchmarkExport(b *testing.B) {
	const chunks, keysPerChunk = 100, 200

	var list bytes.Buffer
	for chunk := range chunks {
		var objects []string
		for i := range keysPerChunk {
			n := chunk*keysPerChunk + i
			objects = append(objects, fmt.Sprintf(`{"key":"user%%3A%016d","status":200,"context":"%056[1]d","etag":"\"%014[1]d\"","vtag":"%014[1]d",`+
				`"last_modified":"Fri, 08 Jan 2027 14:05:%02[2]d GMT","content_type":"application/json","value":"{\"n\":%[1]d,\"v\":1,\"text\":\"%073[1]d\"}"}`, n, n%60))
		}
		fmt.Fprintf(&list, `{"objects":[%s]}`, strings.Join(objects, ","))
	}
	list.WriteString(`{"objects":[]}`)

	node := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/keys") {
			_, _ = w.Write(list.Bytes())
			return
		}
		fmt.Fprint(w, `{"cluster":"stub","props":{}}`)
	}))
	defer node.Close()

	c, err := client.New(client.Config{Endpoints: []string{node.URL}})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()

	b.ReportAllocs()
	for b.Loop() {
		e := Exporter{Client: c, Bucket: client.Bucket{Name: "b"}, Out: recordfile.NewWriter(recordfile.NewBuffer(io.Discard))}
		if err := e.Run(b.Context()); err != nil || e.Progress().Counts[Exported] != chunks*keysPerChunk {
			b.Fatal(err, e.Progress())
		}
	}
}

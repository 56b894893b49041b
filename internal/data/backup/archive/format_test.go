package archive

import (
	"encoding/json"
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "archive header",
		Value: Header{
			Cluster: "cluster", Time: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC),
			Partitions: 2, Bucket: []byte("bucket"), Properties: json.RawMessage(`{}`),
			Files: []uint32{3}, Digest: "digest", Next: []byte("next"),
			Gaps: []Gap{{Partition: 4, Reason: "reason"}}, Removed: []string{"removed"}, MayMissWrites: true,
		},
		JSON: `{
				"cluster": "cluster", "time": "2026-01-02T00:00:00Z", "partitions": 2,
				"bucket": "YnVja2V0", "properties": {}, "files": [3], "digest": "digest",
				"next": "bmV4dA==", "gaps": [{"partition": 4, "reason": "reason"}], "removed": ["removed"],
				"may_miss_writes": true
			}`,
	},
	{Name: "archive trailer", Value: trailer{MayMissWrites: true}, JSON: `{"may_miss_writes": true}`},
}

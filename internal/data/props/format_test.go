package props

import (
	"encoding/json"
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  "props.json",
		Value: wireDocument{Version: 1, Buckets: []json.RawMessage{json.RawMessage(`{}`)}},
		JSON:  `{"version": 1, "buckets": [{}]}`,
	},
	{
		Name: "bucket entry",
		Value: wireBucket{
			Type: "type", Bucket: "bucket", Reset: &wireStamp{Time: 1, Node: "node"},
			Props: []wireRegister{{
				Name: "name", Time: 2, Node: "node", Value: json.RawMessage(`{}`),
			}},
		},
		JSON: `{
				"type": "type", "bucket": "bucket", "reset": {"time": 1, "node": "node"},
				"props": [{"name": "name", "time": 2, "node": "node", "value": {}}]
			}`,
	},
}

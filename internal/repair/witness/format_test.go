package witness

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) {
	formattest.Check(t, []formattest.Case{
		{
			Name:  File,
			Value: record{Ends: []Position{{1, 2}}, Seen: map[string][]Position{"a": {{3, 4}}}, Served: []Position{{1, 2}}, Closed: Position{5, 6}},
			JSON: `{"ends": [{"run": 1, "commit": 2}], "seen": {"a": [{"run": 3, "commit": 4}]}, "served": [{"run": 1, "commit": 2}],
				"closed": {"run": 5, "commit": 6}}`,
		},
		{
			Name:  "message",
			Value: message{From: "a", Position: Position{1, 2}, Seen: []Position{{3, 4}}},
			JSON:  `{"from": "a", "position": {"run": 1, "commit": 2}, "seen": [{"run": 3, "commit": 4}]}`,
		},
	})
}

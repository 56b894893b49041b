package bulk

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name: "checkpoint line",
		Value: ImportProgress{
			Bucket: "bucket", Next: 1, Copied: 2, Same: 3, Differ: 4, Gone: 5,
			Failed: 6, Deleted: 7, Siblings: 8,
		},
		JSON: `{
				"Bucket": "bucket", "Next": 1, "Copied": 2, "Same": 3, "Differ": 4,
				"Gone": 5, "Failed": 6, "Deleted": 7, "Siblings": 8
			}`,
	},
}

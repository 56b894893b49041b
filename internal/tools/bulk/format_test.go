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
	{
		Name:  "checkpoint line of a last pass",
		Value: ImportProgress{Bucket: "bucket", Unlisted: 1, Stale: 2, Digest: 3},
		JSON: `{
				"Bucket": "bucket", "Next": 0, "Copied": 0, "Same": 0, "Differ": 0,
				"Gone": 0, "Failed": 0, "Deleted": 0, "Siblings": 0, "Unlisted": 1, "Stale": 2, "Digest": 3
			}`,
	},
}

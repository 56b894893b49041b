package stability

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{
		Name:  File,
		Value: savedCrashes{Times: timeline{time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)}},
		JSON:  `{"times": ["2026-01-02T00:00:00Z"]}`,
	},
}

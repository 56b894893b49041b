package actors

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
	"cartwheel/storage"
)

func TestJSONFormats(t *testing.T) {
	formattest.Check(t, []formattest.Case{{
		Name: File,
		Value: ticket{
			Keeper: "a:1", Token: "t", Store: storage.Fingerprint{Run: 1, Commit: 2, Tables: 3},
			WasIntact: true, WasSuspect: true, Run: 4, Epoch: 5,
		},
		JSON: `{"keeper": "a:1", "token": "t", "store": {"run": 1, "commit": 2, "tables": 3},
			"intact": true, "suspect": true, "run": 4, "epoch": 5}`,
	}})
}

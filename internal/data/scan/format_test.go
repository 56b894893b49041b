package scan

import (
	"testing"

	"cartwheel/internal/testkit/formattest"
)

func TestJSONFormats(t *testing.T) { formattest.Check(t, jsonFormats) }

// jsonFormats pins the encodings that other releases read and write.
var jsonFormats = []formattest.Case{
	{Name: "state request for runs", Value: Question{NVals: []int{3}, AcceptsRuns: true}, JSON: `{"levels": [3], "runs": true}`},
	{
		Name:  "state response",
		Value: stateResponse{HintOwners: []string{"uuid"}, HashRuns: map[int][]byte{3: {0, 0, 0, 0, 0, 0, 0, 1, 2}}, NValsHash: 2},
		JSON:  `{"n_vals": 2, "runs": {"3": "AAAAAAAAAAEC"}, "hints": ["uuid"]}`,
	},
	{
		Name:  "state request for a backup or a query",
		Value: Question{NVals: []int{3}, Partition: new(uint16(7)), Index: &IndexTarget{[]byte("t"), []byte("b"), []byte("f"), 9, 3}},
		JSON:  `{"levels": [3], "partition": 7, "index": {"type": "dA==", "bucket": "Yg==", "field": "Zg==", "id": 9, "n_val": 3}}`,
	},
	{
		Name: "state response of this release",
		Value: stateResponse{
			IsCurrent: true, NValsHash: 2, Hints: map[string]PartitionSet{"uuid": {1}}, WithoutHintsMS: 4, DataLoss: "loss",
			Index: &IndexState{Differs: true, IsReady: true, Permille: 5, IsPaused: true},
		},
		JSON: `{"current": true, "n_vals": 2, "hinted": {"uuid": "AQ=="}, "without_hints": 4,
			"index": {"differs": true, "ready": true, "permille": 5, "paused": true}, "loss": "loss"}`,
	},
	{
		Name:  "state response for a backup of the previous release",
		Value: backupState{Refusal: "unfit", HintOwners: []string{"hinted"}, RootHashes: map[int]uint64{1: 2}, DataLoss: "loss"},
		JSON:  `{"unfit": "unfit", "hinted": ["hinted"], "sums": {"1": 2}, "loss": "loss"}`,
	},
}

func TestBinaryFormats(t *testing.T) {
	const id = "\x00\x00\x00\x00\x00\x00\x00\x09"
	const target = "\x01t\x01b\x01f" + id + "\x03"
	query := request{
		mode: indexHits, typ: "t", bucket: "b", nVal: 3, ringVersion: 7, from: "p", maxNames: 4, pageBytes: 5, partitions: []uint16{0}, scanTime: 9,
		terms: Terms{Field: "f", Index: 9, Visibility: 2, Low: "l", High: "h", Regex: "r"},
	}
	backup := request{mode: records, nVal: 3, ringVersion: 7, pageBytes: 5, partitions: []uint16{2}, placement: 9, hintsFor: "o"}

	for want, got := range map[string][]byte{
		"\x02\x09\x08\x00\x07\x03\x05\x04\x01t\x01b\x00\x00\x01p\x01\x00\x01f" + id + "\x02\x01l\x01h\x01r\x00": query.encode(),
		"\x02\x00\x07\x00\x07\x03\x05\x00\x00\x00\x00\x00\x00\x01\x02" + id + "\x01o":                           backup.encode(),
		"\x01t" + id + "\x01\x00":    ReportedHit{Term: "t", Digest: 9, IsHidden: true}.append(nil),
		target + "\x07\x05\x01\x01k": fetchRequest{query.indexTarget(), 7, 5, []string{"k"}}.append(nil),

		// These belong to the previous release.
		"\x00\x01\x05\x01\x01\x01\x01o\x01\x04":                         indexState{IndexState{IsReady: true, Permille: 5}, PartitionSet{1}, map[string]PartitionSet{"o": {4}}}.append(nil),
		"\x00\x00\x00\x00\x00\x01":                                      indexState{IndexState: IndexState{IsPaused: true}}.append(nil),
		target + "\x07\x02\x01l\x01h\x01r\x01p\x04\x05\x01\x01\x00\x09": appendIndexRequest(&query, nil),
		"\x07" + id + "\x02\x01b\x01a\x00\x01":                          backupRequest{7, 9, 2, "b", "a", true}.append(nil),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

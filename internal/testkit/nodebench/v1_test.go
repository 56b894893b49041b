package nodebench

import "testing"

// BenchmarkV1 reports two ratios of the servers' CPU time: a PUT below /v1 without a context to one with a context, and
// a GET below /v1 to one without the prefix. The kinds take turns on the same keys, so that noise affects them alike.
func BenchmarkV1(b *testing.B) {
	s := siblingBench{g: startGenerator(b)}
	_, s.cluster = startBenchCluster(b)
	setBenchProps(b, s.cluster[0], "many", `{"props":{"allow_mult":true,"last_write_wins":false}}`)
	s.measure(b, "V1REPLACE", 0, benchKeys, benchKeys)
	cpu := map[string]float64{}
	for b.Loop() {
		// Each kind of GET follows a kind of PUT, whose background work it may include.
		for _, op := range []string{"PLAIN", "V1RESOLVE", "V1GET", "V1REPLACE"} {
			cpu[op] += microseconds(s.measure(b, op, 0, benchKeys, benchKeys).cpu)
		}
	}
	b.ReportMetric(cpu["V1REPLACE"]/cpu["V1RESOLVE"], "put-ratio")
	b.ReportMetric(cpu["V1GET"]/cpu["PLAIN"], "get-ratio")
}

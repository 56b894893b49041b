//go:build unix

package nodebench

import "testing"

// BenchmarkV1 reports two ratios of the servers' CPU time: a PUT below /v1 without a context to one with a context, and
// a GET below /v1 to one without the prefix. The kinds take turns on the same keys, so that noise affects them alike.
func BenchmarkV1(b *testing.B) {
	clients, riak := startClientProcess(b), startSiblingBucket(b)
	v1 := riak
	v1.V1 = true
	clients.run(b, job{Target: v1, Put: true, Requests: benchKeys})
	var get, putWithContext, v1Get, putWithout requestCost
	for b.Loop() {
		// Each kind of GET follows a kind of PUT, whose background work it may include.
		get.add(clients.run(b, job{Target: riak, Requests: benchKeys}))
		putWithContext.add(clients.run(b, job{Target: v1, Put: true, WithContext: true, Requests: benchKeys}))
		v1Get.add(clients.run(b, job{Target: v1, Requests: benchKeys}))
		putWithout.add(clients.run(b, job{Target: v1, Put: true, Requests: benchKeys}))
	}
	b.ReportMetric(float64(putWithout.cpu)/float64(putWithContext.cpu), "put-ratio")
	b.ReportMetric(float64(v1Get.cpu)/float64(get.cpu), "get-ratio")
}

//go:build unix

package nodebench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/nodeparts"
)

// BenchmarkChangeProps changes the properties of one bucket at a time, through each of three nodes
// in turn, while 5,000 buckets have properties. cpu-us/node is the CPU time of a change per node,
// including the client and HTTP. peer-bytes/op is the traffic between all nodes for a change,
// excluding gossip.
func BenchmarkChangeProps(b *testing.B) {
	const buckets = 5000
	nodes, addrs := startBenchCluster(b)
	document := benchProps(buckets)
	for _, n := range nodes {
		if err := nodeparts.Of(n).Props.Merge(document); err != nil {
			b.Fatal(err)
		}
	}
	for _, change := range []string{`{"props":{"w":%d}}`, `{"props":{"n_val":%d}}`} {
		b.Run(fmt.Sprintf("buckets=%d/%s", buckets, strings.Split(change, `"`)[3]), func(b *testing.B) {
			var sent uint64
			for _, n := range nodes {
				sent -= nodeparts.Of(n).Transport.Stats().BytesOut
			}
			before := cpuTime(b)
			for i := 0; b.Loop(); i++ {
				setBenchProps(b, addrs[i%3], fmt.Sprintf("bucket%05d", i%buckets), fmt.Sprintf(change, 1+i/buckets%2))
			}
			b.ReportMetric(microseconds((cpuTime(b)-before)/time.Duration(3*b.N)), "cpu-us/node")
			for _, n := range nodes {
				sent += nodeparts.Of(n).Transport.Stats().BytesOut
			}
			b.ReportMetric(float64(sent)/float64(b.N), "peer-bytes/op")
		})
	}
}

// benchProps returns a document with four properties for each of n buckets.
func benchProps(n int) []byte {
	var buckets []string
	for i := range n {
		var props []string
		for _, p := range []string{`"allow_mult"%s"value":true`, `"notfound_ok"%s"value":false`, `"pw"%s"value":1`, `"r"%s"value":2`} {
			props = append(props, `{"name":`+fmt.Sprintf(p, `,"time":65536,"node":"00000000-0000-4000-8000-000000000000",`)+`}`)
		}
		buckets = append(buckets, fmt.Sprintf(`{"type":"default","bucket":"bucket%05d","props":[%s]}`, i, strings.Join(props, ",")))
	}
	return []byte(`{"version":1,"buckets":[` + strings.Join(buckets, ",") + `]}`)
}

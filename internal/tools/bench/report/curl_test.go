package report

import (
	"testing"

	"cartwheel/internal/tools/bench/result"
)

func TestCurlCommand(t *testing.T) {
	at := func(url string) result.Cluster {
		return result.Cluster{Members: 5, N: 5, Nodes: []result.Node{{URL: url}}}
	}
	local := at("http://127.0.0.1:40001")
	local.Local = true
	older := at("http://a:1")
	older.NoV1 = true
	majority := result.Levels{N: 5, R: "3", W: "3", Sloppy: true}

	for _, tc := range []struct {
		levels  result.Levels
		cluster result.Cluster
		want    string
	}{
		{majority, at("https://a:1/"), `https://a:1/v1/buckets/BUCKET/props --json '{"r":3,"w":3}'`},
		{majority, local, `http://127.0.0.1:8098/v1/buckets/BUCKET/props --json '{"n_val":5,"r":3,"w":3}'`},
		{majority, older, `http://a:1/buckets/BUCKET/props --json '{"props":{"r":3,"w":3}}'`},
		{majority, at("http://a'$(b)\x1b"), `'http://a'\''$(b)\x1b/v1/buckets/BUCKET/props' --json '{"r":3,"w":3}'`},
		{result.Levels{N: 3, PW: "1"}, at("a:1"),
			`a:1/v1/buckets/BUCKET/props --json '{"n_val":3,"r":"quorum","w":"quorum","pw":1,"sloppy_quorum":false}'`},
		{result.Levels{N: 2, R: result.LocalQuorum, W: result.EachQuorum, Sloppy: true, PerZone: true}, local,
			`http://127.0.0.1:8098/v1/buckets/BUCKET/props --json '{"r":"local_quorum","w":"each_quorum"}'`},
	} {
		if got := curlCommand(tc.levels, tc.cluster); got != "curl -X PUT "+tc.want {
			t.Errorf("got %s, want the arguments %s", got, tc.want)
		}
	}
}

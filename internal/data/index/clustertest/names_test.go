package clustertest

import (
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

func TestSeparatorInAPartDoesNotCrossFields(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.Want(204, "PUT", "/v1/buckets/b/keys/foreign", `{"customer":"bert|2026-04-2","created":"2025-01-01"}`)
		m.SetProps(204, "b", `{"indexes":{"recent_bin":["/customer","/created"]}}`)
		m.Want(204, "PUT", "/v1/buckets/b/keys/own", `{"customer":"bert","created":"2026-04-11"}`)

		const index = "/v1/buckets/b/index/recent_bin/"
		nodetest.WantContains(t, m.Want(200, "GET", index+"bert%7C2026-04-01/bert%7C2026-04-30", ""), `{"keys":["own"]}`)
		nodetest.WantContains(t, m.Want(200, "GET", index+"bert%5C7C2026-04-2%7C2025-01-01", ""), `{"keys":["foreign"]}`)
	})
}

func TestNameThatIsNotUTF8NeedsAnEncoding(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.Want(204, "PUT", "/v1/buckets/b/keys/k%FF", "1", "X-Cartwheel-Index-tag_bin", "x")
		m.Want(204, "PUT", "/v1/buckets/c%FF/keys/k", "1", "X-Cartwheel-Index-tag_bin", "x\xff")

		for _, path := range []string{
			"/buckets?buckets=true",
			"/buckets/b/keys?keys=true",
			"/buckets/b/keys?keys=stream",
			"/buckets/b/keys?keys=true&values=true",
			"/buckets/b/keys?keys=stream&values=true",
			"/buckets/b/index/tag_bin/x?max_results=5",
			"/buckets/b/index/tag_bin/x?stream=true",
			"/buckets/b/index/tag_bin/x?values=true",
			"/buckets/b/index/$bucket/b?max_results=5",
			"/buckets/b/index/$key/a/z?values=true",
			"/buckets/c%FF/index/tag_bin/a/z?return_terms=true",
			"/buckets/c%FF/index/tag_bin/a/z?values=true",
		} {
			for _, prefix := range []string{"", "/v1"} {
				nodetest.WantContains(t, m.Want(400, "GET", prefix+path, ""), "encoding=url")
				nodetest.WantContains(t, m.Want(200, "GET", prefix+path+"&encoding=url", ""), "%FF")
			}
		}

		nodetest.WantContains(t, m.Want(200, "POST", "/v1/buckets/b/changes?since=all&follow=false&encoding=url", ""), "k%FF")
		nodetest.WantContains(t, m.Want(200, "GET", "/v1/buckets/b/changes?since=all&follow=false", ""), `{"error":"the response would`)

		// These responses do not contain the name.
		m.Want(200, "GET", "/v1/buckets/c%FF/index/tag_bin/a/z", "")
		nodetest.WantContains(t, m.Want(200, "GET", "/v1/buckets/b/keys?keys=count", ""), `"count":1`)
		m.Want(204, "PUT", "/v1/buckets/b/keys/a", "1")
		nodetest.WantContains(t, m.Want(200, "GET", "/v1/buckets/b/keys?keys=true&limit=1", ""), `["a"]`)
	})
}

package node_test

import (
	"bufio"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

var (
	longName   = strings.Repeat("x", 4097)
	largeValue = strings.Repeat("x", 1<<20+1)
)

// apiDriver sends requests to real nodes, and checks their responses against the OpenAPI
// specification.
type apiDriver struct {
	*specChecker
	env     *nodetest.Env
	node    *nodetest.Node // receives the requests
	unready *nodetest.Node // a node that has not joined a cluster
}

// TestOpenAPIMatchesResponses provokes every path, method and status of the specification on real
// nodes. It fails for an undocumented response, and for a documented response that no node returns.
func TestOpenAPIMatchesResponses(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and checks the documentation of the API")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		lone := env.Config("lone", 9, 2)
		lone.Join = []string{"10.0.0.8:7000"}
		text, err := nodes[0].Request("GET", "/openapi.yaml", "")
		if err != nil {
			t.Fatal(err)
		}
		d := &apiDriver{specChecker: newSpecChecker(t, text.Body), env: env, node: nodes[0], unready: env.Start(lone)}
		d.send(204, "PUT", "/types/T/props", `{"props":{}}`, "Content-Type", "application/json")
		d.send(204, "PUT", "/types/none-yet/props", `{"props":{"n_val":2}}`, "Content-Type", "application/json")
		for _, o := range []struct{ root, objects, unknown string }{
			{"/buckets/b", "/buckets/b/keys/", ""},
			{"/types/T/buckets/b", "/types/T/buckets/b/keys/", "/types/U/buckets/b/keys/"},
			{"/riak/b", "/riak/b/", ""},
		} {
			d.setProps(o.root+"c", `{"require_context":true}`)
			d.setProps(o.root+"c", `{"n_val":5}`) // accepted, with a warning
			d.checkObjects(o.objects, o.unknown)
		}
		d.checkGeneratedKeys("/buckets/b/keys", "")
		d.checkGeneratedKeys("/types/T/buckets/b/keys", "/types/U/buckets/b/keys")
		d.checkGeneratedKeys("/riak/b", "")
		d.checkDataTypes()
		d.checkCounters()
		d.checkLists()
		d.checkIndexes()
		d.checkBatches()
		d.checkBucketDrops()
		d.checkBackups()
		d.checkWarnings()
		d.checkProperties()
		d.checkStatusRoutes()
		d.checkClusterAdmin()
		for _, r := range needleRequests(d.specChecker) {
			path, resp := r.sendTo(d.unready)
			d.check(r.method, path, resp)
		}
		d.checkUnsupportedMethods()
		d.checkBodyTimeouts()
		d.checkOverload()
		d.checkChangeFeeds()
		d.checkLinearizableKeys()
		nodes[2].Stop()
		d.checkNValWithMemberDown()
		d.checkSessions()
		d.reportUnseen(map[string]string{
			nodetest.SessionHeader: "almost every response of a key can have it; checkSessions has samples",
			"X-Cartwheel-Owner":    "needs more than N nodes; TestRingAwareClient has it",
			"507":                  "takes 8 MiB of properties; the tests of httpapi have it",
			"501":                  "every node can change its members",
			"202":                  "a change of the members is tested by itself",
			// The tests of httpapi store a plain value in a bucket with a data type, which the API does not allow.
			"GET " + dataTypePath + " 409": "-", "HEAD " + dataTypePath + " 409": "-", "POST " + dataTypePath + " 409": "-",
			// These need a membership change in progress.
			"POST /cluster/change 409": "-", "POST /cluster/change/cancel 204": "-",
			// These need a token, or a client on the node's machine.
			"GET /debug/pprof 200": "-", "GET /debug/pprof/{profile} 200": "-", "HEAD /debug/pprof 200": "-", "HEAD /debug/pprof/{profile} 200": "-",
		})
	})
}

// The fields for N appear only while N changes or counts per zone.
func TestOpenAPIDescribesAChangeOfN(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, nodetest.TwoPartitions, func(c *node.Config) { c.Zone, c.NPerZone = "east", 1 })
		env.AwaitInSync(nodes)
		n := nodes[0]
		spec := newSpecChecker(t, n.Want(http.StatusOK, "GET", "/openapi.yaml", "").Body)
		const next = `"replication":{"n":2,"per_zone":true}`
		for _, r := range []struct {
			status                   int
			method, path, body, want string
		}{
			{200, "GET", "/cluster", "", `"n":1,"per_zone":true`},
			{200, "POST", "/cluster/change", `{"n":2,"plan":true}`, `"replication":{"n":2}`},
			{400, "POST", "/cluster/change", `{"n":2,"n_per_zone":2}`, "not both"},
			{202, "POST", "/cluster/change", `{"n_per_zone":2}`, next},
			{200, "GET", "/cluster/change", "", next},
		} {
			resp := n.Want(r.status, r.method, r.path, r.body, "Content-Type", "application/json")
			if spec.check(r.method, r.path, resp); !strings.Contains(resp.Body, r.want) {
				t.Errorf("%+v: got %s", r, resp.Body)
			}
		}
	})
}

// checkClusterAdmin covers the routes for membership changes, scrubs and data loss, without
// changing the members.
func (d *apiDriver) checkClusterAdmin() {
	for _, method := range []string{"GET", "HEAD"} {
		d.send(http.StatusOK, method, "/cluster/change", "")
	}
	d.send(http.StatusOK, "POST", "/cluster/change", `{"leave":["n2"],"plan":true}`, "Content-Type", "application/json")
	d.send(http.StatusConflict, "POST", "/cluster/change/cancel", "")
	d.send(http.StatusConflict, "POST", "/cluster/change/replace?member=n2&with=n4", "")
	d.send(http.StatusBadRequest, "POST", "/cluster/change/replace?member=n9", "")
	for _, path := range []string{"/cluster/change/pause", "/cluster/change/resume"} {
		d.send(http.StatusNoContent, "POST", path, "")
	}
	for _, method := range []string{"POST", "GET", "HEAD"} {
		d.send(http.StatusOK, method, "/cluster/scrub", "")
	}
	d.checkDataLoss()
	const limit = `{"objects_per_second":0}`
	d.send(http.StatusNoContent, "POST", "/cluster/change/throttle", limit, "Content-Type", "application/json")
	d.send(http.StatusBadRequest, "POST", "/cluster/change/throttle", "{")
}

// send sends a request, and checks the response against status and the specification.
func (d *apiDriver) send(status int, method, path, body string, headers ...string) nodetest.Response {
	d.t.Helper()
	return d.sendTo(d.node, status, method, path, body, headers...)
}

func (d *apiDriver) sendTo(m *nodetest.Node, status int, method, path, body string, headers ...string) nodetest.Response {
	d.t.Helper()
	resp, err := m.Request(method, path, body, headers...)
	if err != nil || resp.Status != status {
		d.t.Errorf("%s %.100s: %.300v %v, want %d", method, path, resp, err, status)
		return resp
	}
	d.check(method, path, resp)
	return resp
}

// SetProps sets the properties of the bucket at root, which may be a legacy /riak path.
func (d *apiDriver) setProps(root, props string) {
	d.t.Helper()
	path := root
	if !strings.HasPrefix(root, "/riak/") {
		path += "/props"
	}
	d.send(204, "PUT", path, `{"props":`+props+`}`, "Content-Type", "application/json")
}

// inDefaultType changes the bucket type in path to the default type, which every node knows.
func inDefaultType(path string) string {
	return strings.Replace(path, "/types/T/", "/types/default/", 1)
}

// checkObjects covers the object routes under prefix, which ends in a slash. unknown is the
// equivalent prefix for a bucket type that does not exist, or "" if the routes have no types.
func (d *apiDriver) checkObjects(prefix, unknown string) {
	d.t.Helper()
	strict := strings.Replace(prefix, "/b/", "/bc/", 1) // This bucket requires a context.
	name := strings.NewReplacer("/", "-").Replace(prefix)
	k, two := prefix+"k"+name, prefix+"two"+name
	md5sum := md5.Sum([]byte("v"))
	d.send(204, "PUT", k, "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Meta-Color", "blue", "X-Riak-Index-a_int", "1", "X-Cartwheel-Expires", "+7d", "Content-Encoding", "identity",
		"Link", `</buckets/b/keys/j>; riaktag="t"`, "Content-MD5", base64.StdEncoding.EncodeToString(md5sum[:]))...)
	context := d.send(200, "GET", k, "").Header.Get("X-Riak-Vclock")
	d.send(204, "PUT", k+"empty?returnbody=true", "", nodetest.WithHeaders(nodetest.AsText, "X-Cartwheel-Expires", "+7d", "Content-Encoding", "identity")...)
	d.send(204, "POST", k+"empty?returnbody=true", "", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Vclock", d.send(200, "GET", k+"empty", "").Header.Get("X-Riak-Vclock"))...)
	for range 2 {
		d.send(204, "PUT", two, "v", nodetest.AsText...)
	}
	for _, m := range []string{"GET", "HEAD"} {
		tag := d.send(200, m, k, "").Header.Get("ETag")
		d.send(300, m, two, "")
		d.send(300, m, two, "", "Accept", "multipart/mixed")
		d.send(304, m, k, "", "If-None-Match", tag)
		d.send(400, m, k+"?r=x", "")
		d.send(404, m, prefix+"none", "")
		d.send(404, m, k+"?vtag=x", "")
		d.send(406, m, k, "", "Accept", "image/png")
		d.send(412, m, k, "", "If-Match", `"x"`)
		d.send(414, m, prefix+longName, "")
		d.send(503, m, k+"?timeout=0", "")
		if unknown != "" {
			d.send(404, m, unknown+"k", "")
		}
	}
	old := d.fillSiblings(prefix, "full"+name)
	for _, m := range []string{"PUT", "POST"} {
		d.send(200, m, k+m+"?returnbody=true&consistency=quorum", "v", nodetest.AsText...)
		d.send(300, m, k+m+"?returnbody=true", "v", nodetest.AsText...)
		d.send(400, m, k+"?w=x", "v", nodetest.AsText...)
		d.send(400, m, k+"?w=4", "v", nodetest.AsText...)
		d.send(400, m, k, "v")
		if unknown != "" {
			d.send(404, m, unknown+"k", "v", nodetest.AsText...)
		}
		d.send(409, m, prefix+"full"+name, "v", nodetest.AsText...)
		d.send(412, m, k, "v", nodetest.WithHeaders(nodetest.AsText, "If-None-Match", "*")...)
		d.sendOversized(413, m, k, "text/plain", len(largeValue))
		d.send(414, m, prefix+longName, "v", nodetest.AsText...)
		d.send(415, m, k, "v", "Content-Type", "foo")
		d.send(204, m, k+"named"+m, "v", nodetest.WithHeaders(nodetest.AsText, "Idempotency-Key", "1")...)
		d.send(422, m, k+"named"+m, "w", nodetest.WithHeaders(nodetest.AsText, "Idempotency-Key", "1")...)
		d.send(204, m, strict+m+name, "v", nodetest.AsText...)
		d.send(428, m, strict+m+name, "v", nodetest.AsText...)
		d.send(431, m, k, "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Meta-A", largeValue[:70000])...)
		d.send(503, m, k+"?timeout=0", "v", nodetest.AsText...)
	}
	d.send(409, "PUT", k, "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-If-Not-Modified", "x")...)

	d.send(204, "DELETE", k, "", "X-Riak-Vclock", context)
	d.send(404, "DELETE", k, "")
	d.send(404, "GET", k, "")
	d.send(400, "DELETE", k+"?rw=x", "")
	d.send(409, "DELETE", prefix+"full"+name, "", "X-Riak-Vclock", old)
	d.send(412, "DELETE", two, "", "If-Match", `"x"`)
	d.send(414, "DELETE", prefix+longName, "")
	d.send(503, "DELETE", two+"?timeout=0", "")
	if unknown != "" {
		d.send(404, "DELETE", unknown+"k", "")
	}
}

// fillSiblings gives a key the maximum number of siblings, and returns a context that covers none
// of them.
func (d *apiDriver) fillSiblings(prefix, key string) (context string) {
	d.t.Helper()
	d.send(204, "PUT", prefix+key, "v", nodetest.AsText...)
	context = d.send(200, "GET", prefix+key, "").Header.Get("X-Riak-Vclock")
	d.send(204, "PUT", prefix+key, "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Vclock", context)...)
	batch := "/buckets/b/batch"
	if strings.HasPrefix(prefix, "/types") {
		batch = "/types/T/buckets/b/batch"
	}
	d.send(200, "POST", batch, strings.Repeat(`{"op":"put","key":"`+key+`","value":"v"}`+"\n", 99), nodetest.AsBatch...)
	return context
}

// checkGeneratedKeys covers a route that stores a value under a key that the node generates.
func (d *apiDriver) checkGeneratedKeys(path, unknown string) {
	d.t.Helper()
	d.send(201, "POST", path, "v", nodetest.AsText...)
	named := nodetest.WithHeaders(nodetest.AsText, "Idempotency-Key", path, "X-Cartwheel-Expires", "+7d", "Content-Encoding", "identity")
	at := d.send(201, "POST", path+"?returnbody=true", "v", named...).Header.Get("Location")
	d.send(204, "PUT", at, "beside", nodetest.AsText...)
	d.send(300, "POST", path+"?returnbody=true", "v", named...)
	d.send(204, "DELETE", at, "")
	d.send(204, "POST", path+"?returnbody=true", "v", named...)
	d.send(400, "POST", path+"?w=x", "v", nodetest.AsText...)
	d.sendOversized(413, "POST", path, "text/plain", len(largeValue))
	d.send(414, "POST", strings.NewReplacer("/b/", "/"+longName+"/", "/riak/b", "/riak/"+longName).Replace(path), "v", nodetest.AsText...)
	d.send(415, "POST", path, "v", "Content-Type", "foo")
	d.send(201, "POST", path, "v", nodetest.WithHeaders(nodetest.AsText, "Idempotency-Key", "1")...)
	d.send(422, "POST", path, "w", nodetest.WithHeaders(nodetest.AsText, "Idempotency-Key", "1")...)
	d.send(431, "POST", path, "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Meta-A", largeValue[:70000])...)
	d.send(503, "POST", path+"?timeout=0", "v", nodetest.AsText...)
	if unknown != "" {
		d.send(404, "POST", unknown, "v", nodetest.AsText...)
	}
}

// checkLists covers the routes that list keys and buckets.
func (d *apiDriver) checkLists() {
	d.t.Helper()
	for _, l := range []struct{ path, noun string }{
		{"/buckets/b/keys", "keys"}, {"/types/T/buckets/b/keys", "keys"}, {"/riak/b", "keys"},
		{"/buckets", "buckets"}, {"/types/T/buckets", "buckets"}, {"/riak", "buckets"},
	} {
		for _, m := range []string{"GET", "HEAD"} {
			d.send(200, m, l.path, "")
			for _, query := range []string{"=true", "=stream", "=count", "=true&limit=1", "=stream&limit=1", "=true&sort=true&prefix=k&start=k&encoding=url", "=true&values=true"} {
				d.send(200, m, l.path+"?"+l.noun+query, "")
			}
			d.send(400, m, l.path+"?limit=0", "")
		}
		d.send(503, "GET", l.path+"?timeout=0&"+l.noun+"=true", "")
	}
	for _, m := range []string{"GET", "HEAD"} {
		d.send(200, m, "/riak/b?props=false", "")
		for _, path := range []string{"/buckets/" + longName + "/keys", "/types/T/buckets/" + longName + "/keys", "/types/" + longName + "/buckets", "/riak/" + longName} {
			d.send(414, m, path, "")
		}
		d.send(404, m, "/types/U/buckets", "")
		d.send(404, m, "/types/U/buckets/b/keys", "")
	}
}

// checkBatches covers the batch routes.
func (d *apiDriver) checkBatches() {
	d.t.Helper()
	lines := `{"op":"put","key":"k","value":"v","meta":{"a":"b"},"indexes":{"a_int":1,"b_bin":["x"]},"link":"</riak/b/k>; riaktag=\"t\"","content_encoding":"identity"}
{"op":"get","key":"k"}
{"op":"put","key":"k","base64":"/w=="}
{"op":"get","key":"k"}
{"op":"put","key":"k","value":"` + largeValue + `"}
{"op":"get","key":"` + longName + `"}
{"op":"delete","key":"k"}
{"op":"delete","key":"k"}
{"op":"nonsense"}
`
	for _, root := range []string{"/buckets/e", "/types/T/buckets/e"} {
		resp := d.send(200, "POST", root+"/batch?returnbody=true", lines, nodetest.AsBatch...)
		for _, status := range []string{"200", "204", "300", "400", "404", "413", "414"} {
			if !strings.Contains(resp.Body, `"status":`+status+`,`) && !strings.Contains(resp.Body, `"status":`+status+`}`) {
				d.t.Errorf("no line of the batch has %s: %s", status, resp.Body)
			}
		}
		resp = d.send(200, "POST", root+"/batch?consistency=quorum", lines, nodetest.AsBatch...)
		// Three of the nine lines are rejected before they reach the coordinator.
		if n := strings.Count(resp.Body, " consistency=quorum\""); n != 6 || n != strings.Count(resp.Body, `"receipt":`) {
			d.t.Errorf("%d receipts name the consistency: %s", n, resp.Body)
		}
		d.send(200, "POST", root+"/batch?timeout=0", lines, nodetest.AsBatch...)
		d.send(400, "POST", root+"/batch?r=x", "", nodetest.AsBatch...)
		d.send(413, "POST", root+"/batch", strings.Repeat("x\n", 1001), nodetest.AsBatch...)
		d.send(414, "POST", root+longName+"/batch", "", nodetest.AsBatch...)
		d.send(415, "POST", root+"/batch", "", nodetest.AsText...)
	}
	d.send(404, "POST", "/types/U/buckets/b/batch", "", nodetest.AsBatch...)
}

// checkProperties covers the routes for the properties of buckets and bucket types.
func (d *apiDriver) checkProperties() {
	d.t.Helper()
	for _, r := range []struct{ path, unknown, long string }{
		{"/buckets/b/props", "", "/buckets/" + longName + "/props"},
		{"/types/T/buckets/b/props", "/types/U/buckets/b/props", "/types/T/buckets/" + longName + "/props"},
		{"/types/T/props", "", "/types/" + longName + "/props"},
		{"/riak/b", "", "/riak/" + longName},
	} {
		old, typ := strings.HasPrefix(r.path, "/riak"), r.path == "/types/T/props"
		if !old {
			for _, m := range []string{"GET", "HEAD"} {
				d.send(200, m, r.path, "")
				d.send(414, m, r.long, "")
				if r.unknown != "" {
					d.send(404, m, r.unknown, "")
				}
			}
		}
		d.send(204, "PUT", r.path, `{"props":{"r":"one"}}`, nodetest.AsJSON...)
		d.send(400, "PUT", r.path, `{"props":{"r":"x"}}`, nodetest.AsJSON...)
		d.send(400, "PUT", r.path, `x`, nodetest.AsJSON...)
		d.send(409, "PUT", r.path, `{"props":{"n_val":2}}`, nodetest.AsJSON...)
		d.sendOversized(413, "PUT", r.path, nodetest.AsJSON[1], 10<<20)
		d.send(414, "PUT", r.long, `{"props":{}}`, nodetest.AsJSON...)
		d.send(415, "PUT", r.path, `{"props":{}}`, nodetest.AsText...)
		if r.unknown != "" {
			d.send(404, "PUT", r.unknown, `{"props":{}}`, nodetest.AsJSON...)
			d.send(404, "DELETE", r.unknown, "")
		}
		if old || typ {
			continue
		}
		// Use one bucket with an object, whose n_val cannot be reset, and one empty bucket.
		full, empty := strings.Replace(r.path, "/b/", "/n/", 1), strings.Replace(r.path, "/b/", "/empty/", 1)
		d.send(204, "PUT", full, `{"props":{"n_val":2}}`, nodetest.AsJSON...)
		d.send(204, "PUT", empty, `{"props":{"n_val":2}}`, nodetest.AsJSON...)
		d.send(204, "PUT", strings.Replace(full, "props", "keys/k", 1), "v", nodetest.AsText...)
		d.send(400, "DELETE", full, "", "Idempotency-Key", "k")
		d.send(409, "DELETE", full, "")
		d.send(414, "DELETE", r.long, "")
		d.send(204, "DELETE", r.path, "")
	}
	for _, m := range []string{"GET", "HEAD"} {
		d.send(404, m, "/types/U/props", "")
		d.send(200, m, "/types", "")
	}
}

// checkNValWithMemberDown covers changes of n_val while a member cannot confirm that the bucket is
// empty.
func (d *apiDriver) checkNValWithMemberDown() {
	d.t.Helper()
	for _, path := range []string{"/buckets/new/props", "/types/T/buckets/new/props", "/riak/new", "/types/none-yet/props"} {
		d.send(503, "PUT", path, `{"props":{"n_val":1}}`, nodetest.AsJSON...)
	}
	for _, path := range []string{"/buckets/empty/props", "/types/T/buckets/empty/props"} {
		d.send(503, "DELETE", path, "")
	}
}

// checkStatusRoutes covers the routes for status and metrics, and the web console.
func (d *apiDriver) checkStatusRoutes() {
	d.t.Helper()
	compressible := strings.Repeat("text ", 1000)
	d.send(204, "PUT", "/buckets/b/keys/large", compressible, nodetest.AsText...)
	if resp := d.send(200, "GET", "/buckets/b/keys/large", "", "Accept-Encoding", "gzip"); len(resp.Body) >= len(compressible) {
		d.t.Error("the response is not compressed")
	}
	for _, m := range []string{"GET", "HEAD"} {
		for _, path := range []string{"/", "/openapi.yaml", "/ping", "/livez", "/readyz", "/stats", "/cluster", "/cluster/latencies", "/cluster/routes", "/cluster/identity", "/cluster/explain?bucket=b&key=large"} {
			d.send(200, m, path, "")
		}
		d.send(200, m, "/metrics", "", "Accept-Encoding", "gzip")
		d.send(200, m, "/", "", "Accept", "application/json")
		d.send(200, m, "/stats", "", "Accept", "text/plain")
		d.send(200, m, "/readyz?quorum=true", "")
		d.send(400, m, "/readyz?quorum=2", "")
		d.send(400, m, "/cluster/explain", "")
		d.send(400, m, "/cluster/reaping", "")
		d.send(404, m, "/cluster/explain?bucket=b&key=k&type=U", "")
		d.send(414, m, "/cluster/explain?bucket=b&key="+longName, "")
		for _, path := range []string{"/cluster/ring", "/cluster/nodes", "/cluster/history", "/cluster/tombstones", "/cluster/reaping?bucket=b"} {
			d.send(200, m, path, "")
		}
		d.send(400, m, "/cluster/history?since=x", "")
		d.send(308, m, "/ui", "")
		file := d.send(200, m, "/ui/app.js", "")
		d.send(304, m, "/ui/app.js", "", "If-None-Match", file.Header.Get("ETag"))
		d.send(206, m, "/ui/app.js", "", "Range", "bytes=0-9")
		d.send(412, m, "/ui/app.js", "", "If-Match", `"other"`)
		d.send(416, m, "/ui/app.js", "", "Range", "bytes=9999999-")
		d.send(404, m, "/ui/none.js", "")
		d.send(200, m, "/ui/", "")
		d.send(403, m, "/debug/pprof", "")
		d.send(403, m, "/debug/pprof/heap", "")
	}
	d.send(400, "POST", "/cluster/change", "{")
}

// checkUnsupportedMethods sends each path the methods that it does not support.
func (d *apiDriver) checkUnsupportedMethods() {
	d.t.Helper()
	fill := strings.NewReplacer("{type}", "T", "{bucket}", "b", "{key}", "k")
	for template, item := range d.doc.Paths.Map() {
		var has []string
		for _, m := range []string{"HEAD", "GET", "POST", "PUT", "DELETE"} {
			if item.GetOperation(m) != nil {
				has = append(has, m)
			}
		}
		for _, m := range []string{"HEAD", "GET", "POST", "PUT", "DELETE", "OPTIONS", "TRACE", "PATCH", "BREW"} {
			if slices.Contains(has, m) {
				continue
			}
			status, allow := http.StatusMethodNotAllowed, strings.Join(has, ", ")
			if m == "PATCH" || m == "BREW" {
				status, allow = http.StatusNotImplemented, ""
			}
			resp, err := d.node.Request(m, fill.Replace(template), "", nodetest.AsText...)
			if err != nil || resp.Status != status || resp.Header.Get("Allow") != allow {
				d.t.Errorf("%s %s: %v %v, want %d and Allow: %s", m, template, resp, err, status, allow)
			}
			d.checkRefusal(m, template, resp)
		}
	}
	resp := d.send(405, "PUT", "/types/default/props", `{"props":{}}`, nodetest.AsJSON...)
	if allow := resp.Header.Get("Allow"); allow != "HEAD, GET" {
		d.t.Errorf("Allow of the type default: %q", allow)
	}
}

// checkRefusal checks the format of the response to an unsupported method. Object routes respond
// with text, and other routes with a JSON error.
func (d *apiDriver) checkRefusal(method, template string, resp nodetest.Response) {
	d.t.Helper()
	response := "Error"
	if strings.HasSuffix(template, "{key}") {
		response = "Refused"
	}
	if err := checkContent(d.doc.Components.Responses[response].Value, method, resp); err != nil || method != "HEAD" && resp.Body == "" {
		d.t.Errorf("%s %s: %v: %v", method, template, resp, err)
	}
}

// checkBodyTimeouts sends an incomplete body to every route that takes a body, all at once.
func (d *apiDriver) checkBodyTimeouts() {
	d.t.Helper()
	var all sync.WaitGroup
	var mu sync.Mutex // d.check is not safe for concurrent use.
	for template, item := range d.doc.Paths.Map() {
		for _, m := range []string{"PUT", "POST"} {
			if op := item.GetOperation(m); op == nil || op.Responses.Value("408") == nil {
				continue
			}
			path, kind := strings.NewReplacer("{type}", "T", "{bucket}", "b", "{key}", "slow").Replace(template), "text/plain"
			switch {
			case strings.HasSuffix(path, "/batch"):
				kind = nodetest.AsBatch[1]
			case strings.Contains(path, "/datatypes"):
				path, kind = strings.Replace(path, "/T/", "/sets/", 1), nodetest.AsJSON[1]
			case strings.HasSuffix(path, "/props"), m == "PUT" && template == "/riak/{bucket}":
				kind = nodetest.AsJSON[1]
			}
			all.Go(func() {
				resp, err := d.sendPartialBody(m, path, kind, 9)
				mu.Lock()
				defer mu.Unlock()
				if err != nil || resp.Status != http.StatusRequestTimeout {
					d.t.Errorf("%s %s with half a body: %v %v", m, path, resp, err)
					return
				}
				d.check(m, path, resp)
			})
		}
	}
	all.Wait()
}

// sendOversized sends a request that must be rejected because of its Content-Length alone. It does
// not send the whole body, because the node may close the connection before the client reads the
// response.
func (d *apiDriver) sendOversized(status int, method, path, kind string, length int) {
	d.t.Helper()
	resp, err := d.sendPartialBody(method, path, kind, length)
	if err != nil || resp.Status != status {
		d.t.Errorf("%s %s with %d bytes: %v %v, want %d", method, path, length, resp, err, status)
		return
	}
	d.check(method, path, resp)
}

// sendPartialBody sends a request with the given Content-Length, but only four bytes of the body.
func (d *apiDriver) sendPartialBody(method, path, kind string, length int) (nodetest.Response, error) {
	conn, err := d.env.Net.Host("10.0.9.7").Dial(d.t.Context(), d.node.Self().HTTP)
	if err != nil {
		return nodetest.Response{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(5 * time.Minute)); err != nil {
		return nodetest.Response{}, err
	}
	if _, err := fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: a\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\nhalf", method, path, kind, length); err != nil {
		return nodetest.Response{}, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nodetest.Response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return nodetest.Response{Status: resp.StatusCode, Header: resp.Header, Body: string(body)}, err
}

package node_test

import (
	"strings"

	"cartwheel/internal/testkit/nodetest"
)

const dataTypePath = "/types/{type}/buckets/{bucket}/datatypes/{key}"

// checkDataTypes covers the routes .../datatypes, and the other routes in buckets with a data type. The parameter x is
// unknown, so that each kind of response has a warning.
func (d *apiDriver) checkDataTypes() {
	d.t.Helper()
	const add, sets = `{"add":"a"}`, "/types/sets/buckets/b"
	for _, route := range []struct {
		path          string
		empty, filled int // the status without and with returnbody
	}{{"/datatypes/k", 204, 200}, {"/datatypes", 201, 201}} {
		path, named := sets+route.path, nodetest.WithHeaders(nodetest.AsJSON, "Idempotency-Key", "1")
		d.send(route.empty, "POST", path+"?x=1", add, named...)
		d.send(route.filled, "POST", path+"?returnbody=true&x=1", add, nodetest.WithHeaders(nodetest.AsJSON, "X-Cartwheel-Expires", "+7d")...)
		d.send(400, "POST", path, "{", nodetest.AsJSON...)
		d.send(403, "POST", "/types/T/buckets/b"+route.path+"?x=1", add, nodetest.AsJSON...)
		d.send(404, "POST", "/types/U/buckets/b"+route.path, add, nodetest.AsJSON...)
		d.send(406, "POST", path, add, nodetest.AsText...)
		d.send(412, "POST", path+"?x=1", `{"remove":"none"}`, nodetest.AsJSON...)
		d.sendOversized(413, "POST", path, nodetest.AsJSON[1], len(largeValue))
		d.send(414, "POST", sets+longName+route.path, add, nodetest.AsJSON...)
		d.send(415, "POST", path, add, nodetest.WithHeaders(nodetest.AsJSON, "Content-Encoding", "gzip")...)
		d.send(422, "POST", path, `{"add":"b"}`, named...)
		d.sendTo(d.unready, 503, "POST", path, add, nodetest.AsJSON...)
	}
	d.send(301, "POST", "/types/default/buckets/b/datatypes/k?x=1", "1", nodetest.AsJSON...)
	d.send(204, "PUT", "/types/sets/buckets/wide/props", `{"props":{"n_val":4}}`, nodetest.AsJSON...)
	for _, m := range []string{"GET", "HEAD"} {
		d.send(200, m, sets+"/datatypes/k", "")
		d.send(301, m, "/types/default/buckets/b/datatypes/k", "")
		d.send(400, m, sets+"/datatypes/k?r=x", "")
		d.send(403, m, "/types/T/buckets/b/datatypes/k", "")
		d.send(404, m, sets+"/datatypes/none?x=1", "")
		d.send(404, m, "/types/U/buckets/b/datatypes/k", "")
		d.send(414, m, sets+"/datatypes/"+longName, "")
		d.send(503, m, "/types/sets/buckets/wide/datatypes/k?r=4", "") // The cluster has three members.
	}
	d.send(409, "PUT", sets+"/keys/k", "v", nodetest.AsText...)
	d.send(409, "POST", sets+"/keys", "v", nodetest.AsText...)
	for name, operation := range map[string]string{"counters": "5", "maps": `{"update":{"a_flag":"enable"}}`, "hlls": add} {
		bucket := "/types/" + name + "/buckets/b"
		lines := `{"op":"update","key":"k","update":` + operation + "}\n" + `{"op":"get","key":"k"}`
		resp := d.send(200, "POST", bucket+"/batch?returnbody=true&include_sketch=true", lines, nodetest.AsBatch...)
		if strings.Count(resp.Body, `"type":"`+strings.TrimSuffix(name, "s")+`"`) != 2 {
			d.t.Errorf("the batch in %s returned %s", name, resp.Body)
		}
		d.send(200, "GET", bucket+"/datatypes/k?include_sketch=true", "")
		d.send(204, "DELETE", bucket+"/keys/k", "")
		d.send(404, "DELETE", bucket+"/keys/k", "")
	}
}

// checkCounters covers the counters of the default bucket type.
func (d *apiDriver) checkCounters() {
	d.t.Helper()
	const path, plain, wide = "/buckets/counted/counters/k", "/buckets/counted/counters/plain", "/buckets/wide/counters/k"
	d.send(204, "PUT", "/buckets/counted/keys/plain", "v", nodetest.AsText...)
	d.setProps("/buckets/wide", `{"n_val":4}`)
	d.send(204, "POST", path, "1", "Idempotency-Key", "1")
	d.send(200, "POST", path+"?returnvalue=true&x=1", "1", "X-Cartwheel-Expires", "+7d")
	d.send(400, "POST", path, "x")
	d.send(409, "POST", plain, "1")
	d.sendOversized(413, "POST", path, "text/plain", len(largeValue))
	d.send(414, "POST", path+longName, "1")
	d.send(415, "POST", path, "1", "Content-Encoding", "gzip")
	d.send(422, "POST", path, "2", "Idempotency-Key", "1")
	d.send(503, "POST", wide+"?w=4", "1")
	for _, m := range []string{"GET", "HEAD"} {
		d.send(200, m, path, "")
		d.send(400, m, path+"?r=x", "")
		d.send(404, m, path+"none", "")
		d.send(409, m, plain, "")
		d.send(414, m, path+longName, "")
		d.sendTo(d.unready, 503, m, path, "")
	}
}

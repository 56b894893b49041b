package node_test

import "cartwheel/internal/testkit/nodetest"

// checkWarnings provokes each kind of response with a misspelled parameter. It adds format=json
// where that adds a header.
func (d *apiDriver) checkWarnings() {
	d.t.Helper()
	const (
		key     = "/buckets/b/keys/warned"
		guarded = "/buckets/bc/keys/warned" // This bucket requires a context.
		typo    = "?tiemout=1"
		asJSON  = typo + "&format=json"
	)
	d.send(404, "GET", key+typo, "")
	d.send(204, "PUT", key+typo, "v", nodetest.AsText...)
	tag := d.send(200, "GET", key+asJSON, "").Header.Get("ETag")
	d.send(304, "GET", key+asJSON, "", "If-None-Match", tag)
	d.send(406, "GET", key+typo, "", "Accept", "image/png")
	d.send(412, "GET", key+typo, "", "If-Match", `"x"`)
	d.send(400, "GET", key+typo+"&r=x", "")
	d.send(503, "GET", key+typo+"&timeout=0", "")
	d.send(409, "PUT", key+typo, "v", nodetest.WithHeaders(nodetest.AsText, "X-Riak-If-Not-Modified", "x")...)
	d.send(412, "PUT", key+typo, "v", nodetest.WithHeaders(nodetest.AsText, "If-None-Match", "*")...)
	d.send(204, "PUT", key, "w", nodetest.AsText...)
	d.send(300, "GET", key+typo, "")
	d.send(204, "DELETE", key+typo, "")
	d.send(204, "PUT", guarded, "v", nodetest.AsText...)
	d.send(428, "PUT", guarded+typo, "v", nodetest.AsText...)
	d.send(201, "POST", "/buckets/b/keys"+asJSON+"&returnbody=true", "v", nodetest.AsText...)
	d.send(200, "POST", "/buckets/b/batch"+typo, `{"op":"get","key":"warned"}`+"\n", nodetest.AsBatch...)
	d.send(200, "GET", "/buckets/b/props"+typo, "")
	d.send(400, "PUT", "/buckets/b/props"+typo, `{"props":{"n_val":"x"}}`, nodetest.AsJSON...)
	d.send(200, "GET", "/types"+typo, "")
	d.send(404, "GET", "/types/U/buckets/b/props"+typo, "")
	d.send(404, "PUT", "/types/U/buckets/b/keys/k"+typo, "v", nodetest.AsText...)
}

package node_test

import "cartwheel/internal/testkit/nodetest"

// checkLinearizableKeys covers the statuses and headers that only consistent bucket types have.
func (d *apiDriver) checkLinearizableKeys() {
	const bucket = "/types/consistent/buckets/b"
	const key = bucket + "/keys/k"
	text, lines := []string{"Content-Type", "text/plain"}, []string{"Content-Type", "application/x-ndjson"}
	const batch = `{"op":"put","key":"k","value":"1","if_none_match":"*"}` + "\n" + `{"op":"get","key":"k"}`
	d.sendTo(d.unready, 503, "PUT", key, "1", text...)
	d.sendTo(d.unready, 503, "POST", bucket+"/batch", batch, lines...)
	d.send(404, "GET", key+"?consistency=linearizable", "")
	d.send(404, "DELETE", key, "")
	etag := d.send(204, "PUT", key, "1", text...).Header.Get("ETag")
	d.send(200, "GET", key+"?format=json", "")
	d.send(304, "GET", key, "", "If-None-Match", etag)
	d.send(404, "GET", key+"?vtag=1", "")
	d.send(406, "GET", key, "", "Accept", "image/png")
	d.send(412, "PUT", key+"?returnbody=true&format=json", "2", nodetest.WithHeaders(text, "If-None-Match", "*")...)
	d.send(201, "POST", bucket+"/keys", "1", text...)
	d.send(412, "POST", bucket+"/keys", "1", nodetest.WithHeaders(text, "If-Match", "*")...)
	d.send(200, "POST", bucket+"/batch", batch, lines...)
	d.send(200, "GET", "/cluster/explain?type=consistent&bucket=b&key=k", "")
	d.setProps(bucket, `{"require_context":true}`)
	d.send(428, "PUT", key, "2", text...)
	d.send(204, "DELETE", key, "", "Idempotency-Key", "a")
	d.send(204, "PUT", key, "3", text...)
	d.send(422, "DELETE", key, "", "Idempotency-Key", "a", "If-Match", "*")
}

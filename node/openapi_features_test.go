package node_test

import (
	"net/http"

	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/testkit/nodetest"
)

// checkBackups covers the routes for backup and restore.
func (d *apiDriver) checkBackups() {
	for _, method := range []string{"GET", "HEAD"} {
		d.send(200, method, "/backup", "")
		d.send(400, method, "/backup?partition=16", "")
		d.send(200, method, "/backup?partition=0&partial=true", "")
		d.send(400, method, "/backup?partition=0&partial=yes", "")
		d.sendTo(d.unready, 503, method, "/backup", "")
	}
	page := d.send(200, "GET", "/backup?partition=0", "").Body
	d.send(200, "POST", "/restore", page)
	d.send(400, "POST", "/restore?dryrun=true", page)
	d.send(400, "POST", "/restore", page[:len(page)-1])
	d.sendOversized(413, "POST", "/restore", "application/octet-stream", 2*archive.MaxBytes)
	d.sendTo(d.unready, 503, "POST", "/restore", page)
}

// checkBucketDrops covers the routes that drop a bucket.
func (d *apiDriver) checkBucketDrops() {
	for _, root := range []string{"/buckets/gone", "/types/T/buckets/gone"} {
		d.send(204, "PUT", root+"/keys/%FF%2F", "v", nodetest.AsText...)
		for _, query := range []string{"", "confirm=true", "confirm=%zz", "confirm=gone&before=", "confirm=gone&prefix=",
			"confirm=gone&dry_run=true", "confirm=gone&type=T"} {
			d.send(400, "DELETE", root+"?"+query, "")
		}
		d.node.Want(403, "DELETE", root+"?confirm=gone", "", "Origin", "http://page.example")
		d.send(414, "DELETE", root+longName, "")
		d.sendTo(d.unready, 503, "DELETE", inDefaultType(root)+"?confirm=gone", "")
		nodetest.WantContains(d.t, d.send(200, "DELETE", root+"?confirm=gone", ""), `"total":1,"dropped":1,"kept":0,"done":true`)
		d.send(404, "GET", root+"/keys/%FF%2F", "")
	}
	d.send(404, "DELETE", "/types/U/buckets/gone?confirm=gone", "")

	const byPrefix = "/keys?prefix=a&confirm=gone"
	for _, root := range []string{"/buckets/gone", "/types/T/buckets/gone"} {
		d.send(400, "DELETE", root+"/keys?confirm=gone", "")
		d.send(414, "DELETE", root+longName+byPrefix, "")
		d.sendTo(d.unready, 503, "DELETE", inDefaultType(root)+byPrefix, "")
		nodetest.WantContains(d.t, d.send(200, "DELETE", root+byPrefix, ""), `"prefix":"a"`)
	}
	d.send(404, "DELETE", "/types/U/buckets/gone"+byPrefix, "")
}

// checkDataLoss covers the routes for data-loss reports.
func (d *apiDriver) checkDataLoss() {
	d.node.Losses.ReportMetadata(dataloss.PropertiesLost)
	for _, method := range []string{"GET", "HEAD"} {
		d.send(http.StatusOK, method, "/cluster/data-loss", "")
		d.sendTo(d.unready, 503, method, "/cluster/data-loss", "")
		d.send(http.StatusConflict, method, "/backup?partition=0", "")
	}
	d.send(http.StatusOK, "GET", "/cluster", "")
	const path = "/cluster/data-loss/acknowledge"
	ids := nodetest.AcknowledgeBody(d.node.DataLoss())
	d.sendTo(d.unready, 503, "POST", path, ids)
	for _, wrong := range []string{`{"ids":["unknown"]}`, `{"ids":[]}`, `{"id":"x"}`, ""} {
		d.send(http.StatusBadRequest, "POST", path, wrong)
	}
	d.send(http.StatusNoContent, "POST", path, ids, "Content-Type", "application/json")
}

// checkIndexes covers the routes for secondary indexes.
func (d *apiDriver) checkIndexes() {
	d.t.Helper()
	for _, root := range []string{"/buckets/", "/types/T/buckets/"} {
		d.setProps(root+"indexed", `{"indexes":{"f_bin":"/f","pair_bin":["/f","/g"]}}`)
		d.send(204, "PUT", root+"indexed/keys/k", `{"f":"t"}`, nodetest.AsJSON...)
		d.node.WantKeys(root+"indexed/index/f_bin/t", "k")
		d.send(200, "GET", root+"indexed/index?count_terms=true", "")
		for _, path := range []string{"/index", "/index/f_bin/t", "/index/f_bin/a/z"} {
			for _, m := range []string{"GET", "HEAD"} {
				for _, query := range []string{"", "?return_terms=true&max_results=1", "?values=true", "?stream=true", "?unknown=1"} {
					d.send(200, m, root+"indexed"+path+query, "")
				}
				d.send(400, m, root+"indexed"+path+"?consistency=linearizable", "")
				d.send(414, m, root+longName+path, "")
				d.sendTo(d.unready, 503, m, inDefaultType(root+"indexed"+path+"?values=true"), "")
				d.send(404, m, "/types/U/buckets/indexed"+path, "")
			}
		}
	}
}

// checkSessions compares the responses to requests with a session against the OpenAPI document.
func (d *apiDriver) checkSessions() {
	const path = "/buckets/sessions/keys/k"
	d.send(http.StatusNotFound, "GET", path, "", nodetest.SessionHeader, "new")
	d.send(http.StatusNoContent, "PUT", path, "v", nodetest.SessionHeader, "new", "Content-Type", "text/plain")
	d.send(http.StatusOK, "GET", path, "", nodetest.SessionHeader, "new")
	d.send(http.StatusBadRequest, "GET", path+"?r=9", "", nodetest.SessionHeader, "new")
	d.send(http.StatusNoContent, "DELETE", path, "", nodetest.SessionHeader, "new")
	d.send(http.StatusOK, "POST", "/buckets/sessions/batch", `{"op":"get","key":"k"}`, nodetest.SessionHeader, "new", "Content-Type", "application/x-ndjson")
}

package node_test

import (
	"strings"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// checkChangeFeeds covers the routes of change feeds.
func (d *apiDriver) checkChangeFeeds() {
	d.t.Helper()
	d.checkRefreshTimes()
	for _, root := range []string{"/buckets/watched", "/types/T/buckets/watched"} {
		path := root + "/changes?follow=false"
		d.send(409, "HEAD", path, "")
		nodetest.WantContains(d.t, d.send(409, "GET", path, ""), "turn it on with POST "+root+`/changes"`)
		d.send(400, "POST", path+"&since=damaged", "")
		d.send(409, "GET", path, "") // The rejected POST has not turned the feed on.
		cursor := nodetest.LastCursor(d.t, d.send(200, "POST", path, "").Body)
		d.send(204, "PUT", root+"/keys/k?w=all", "v", nodetest.AsText...)
		nodetest.WantContains(d.t, d.send(200, "GET", path+"&values=true&encoding=url&since="+cursor, ""), `"value":"v"`)
		d.send(200, "GET", path+"&since=all", "", "Accept", "text/event-stream")
		nodetest.WantContains(d.t, d.send(200, "GET", path+"&cursor="+cursor, ""), "did you mean since?")
		d.send(200, "HEAD", root+"/changes", "")

		// Turning the feed off discards the logs.
		d.send(204, "DELETE", root+"/props", "")
		time.Sleep(2 * time.Second)
		for _, m := range []string{"POST", "GET", "HEAD"} {
			d.send(410, m, path+"&since="+cursor, "")
			for _, query := range []string{"&since=", "&prefix=k&since=" + cursor, "&values=maybe", "&encoding=hex", "&prefix=%zz"} {
				d.send(400, m, path+query, "")
			}
			d.send(414, m, path+"&prefix="+longName, "")
			d.sendTo(d.unready, 503, m, inDefaultType(path), "")
			if strings.HasPrefix(path, "/types") {
				d.send(404, m, strings.Replace(path, "/T/", "/U/", 1), "")
			}
		}
	}
}

// checkRefreshTimes covers the responses that say when a resolved value changes without an event.
func (d *apiDriver) checkRefreshTimes() {
	d.t.Helper()
	const keys, resolved = "/buckets/refreshed/keys", "?w=all&returnbody=true&resolve=lww"
	named := nodetest.WithHeaders(nodetest.AsText, "Idempotency-Key", "refreshed")
	key := d.send(201, "POST", keys+resolved, "v", named...).Header.Get("Location")
	d.send(204, "PUT", key+resolved, "", nodetest.WithHeaders(nodetest.AsText, "X-Cartwheel-Expires", "+7d")...)
	d.send(201, "POST", keys+resolved, "v", named...)
	d.send(200, "GET", key+"?resolve=lww", "")
	d.send(300, "GET", key+"?resolve=union", "")
	nodetest.WantContains(d.t, d.send(200, "GET", key+"?resolve=lww&format=json", ""), `"refresh_at":"`)
}

package node

import (
	"strings"
	"time"
)

// checkChangeFeeds covers the routes of change feeds.
func (d *apiDriver) checkChangeFeeds() {
	d.t.Helper()
	for _, root := range []string{"/buckets/watched", "/types/T/buckets/watched"} {
		path := root + "/changes?follow=false"
		d.send(409, "HEAD", path, "")
		wantContains(d.t, d.send(409, "GET", path, ""), "turn it on with POST "+root+`/changes"`)
		d.send(400, "POST", path+"&since=damaged", "")
		d.send(409, "GET", path, "") // The rejected POST has not turned the feed on.
		cursor := lastCursor(d.t, d.send(200, "POST", path, "").body)
		d.send(204, "PUT", root+"/keys/k?w=all", "v", asText...)
		wantContains(d.t, d.send(200, "GET", path+"&values=true&encoding=url&since="+cursor, ""), `"value":"v"`)
		d.send(200, "GET", path+"&since=all", "", "Accept", "text/event-stream")
		wantContains(d.t, d.send(200, "GET", path+"&cursor="+cursor, ""), "did you mean since?")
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

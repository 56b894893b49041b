package operations

import (
	"net/http"
	"regexp"
	"testing"
)

// An older version writes records without index entries and without logging them. After the next upgrade, queries must be
// complete again, and the change feed must not pretend that nothing has happened.
func TestIndexesAndFeedAfterDowngrade(t *testing.T) {
	t.Parallel()
	older := releaseBeforeDataTypes.newLab(t)
	n := lab.StartCluster(t, 1)[0]
	awaitCommandOutput(t, n, "", "props", "b", "allow_mult=false")
	awaitCommandOutput(t, n, "", "put", "b", "changed", `{"city":"Bern"}`)
	awaitCommandOutput(t, n, "", "index", "add", "b", "city_bin", "/city")
	started := sendRequest(t, "POST", n.HTTP, "/buckets/b/changes?follow=false", "", "Host", n.HTTP)
	cursor := regexp.MustCompile(`"cursor":"([^"]+)"`).FindStringSubmatch(started.body)
	if cursor == nil {
		t.Fatalf("the feed started with %d %s", started.status, started.body)
	}

	restartWithBinary(t, n, older)
	awaitCommandOutput(t, n, "", "put", "b", "changed", `{"city":"Oslo"}`)
	sendRequest(t, "PUT", n.HTTP, "/buckets/b/keys/tagged", "v", "Host", n.HTTP, "Content-Type", "text/plain", "X-Riak-Index-Size_int", "007")

	restartWithBinary(t, n, lab)
	awaitCommandOutput(t, n, "changed", "query", "b", "city_bin", "Oslo")
	awaitCommandOutput(t, n, "tagged", "query", "b", "size_int", "7")
	if stale := sendRequest(t, "GET", n.HTTP, "/buckets/b/index/city_bin/Bern", "", "Host", n.HTTP); !regexp.MustCompile(`"keys":\[\]`).MatchString(stale.body) {
		t.Errorf("the query for the old term returned %d %s", stale.status, stale.body)
	}
	if resumed := sendRequest(t, "GET", n.HTTP, "/buckets/b/changes?follow=false&since="+cursor[1], "", "Host", n.HTTP); resumed.status != http.StatusGone {
		t.Errorf("the cursor from before the downgrade got %d %s", resumed.status, resumed.body)
	}
}

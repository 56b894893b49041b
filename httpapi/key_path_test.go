package httpapi_test

import (
	"strings"
	"testing"

	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
)

func TestV1KeyIsTheRestOfThePath(t *testing.T) {
	const keys = "/v1/buckets/b/keys/"
	for path, key := range map[string]string{
		keys + "app/db/host": "app/db/host", "/v1/types/default/buckets/b/keys/a/b": "a/b", "//v1//buckets/%62//keys/a/b": "a/b",
		keys + "53/21109cndja02ubtfthb8g02of6b2v3g": "53/21109cndja02ubtfthb8g02of6b2v3g", // ccache's default layout
		keys + "a%2Fb/c": "a/b/c", keys + "a%252F/c": "a%2F/c", keys + "a+b/c%20d": "a+b/c d", keys + "\xc3\xbc\"/%2F": "ü\"//",
		keys + "k/props": "k/props", keys + "k/incr": "k/incr", keys + "keys/keys/keys": "keys/keys/keys", keys + ".a/...": ".a/...",
		keys + "dir%2F": "dir/", keys + "%2Fdir%2F%2F": "/dir//", keys + "%2F": "/", keys + "..": "..", keys + "a%2F..%2F%2Fb": "a/..//b",
	} {
		c := NewCluster(t)
		a := c.NewAPI(t)
		WantResponse(t, Do(a, "PUT", path, "v"), 204, "")
		if len(c.Puts) != 1 || c.Puts[0].Key.Bucket != "b" || c.Puts[0].Key.Key != key {
			t.Errorf("%s has written %+v, want the key %q", path, c.Puts, key)
		}
		WantResponse(t, Do(a, "GET", path, ""), 200, "v")
		WantResponse(t, Do(a, "HEAD", path, ""), 200, "")
		WantResponse(t, Do(a, "DELETE", path, ""), 204, "")
		WantResponse(t, Do(a, "GET", path, ""), 404, "-")
	}
}

func TestV1RefusesAmbiguousKeyPaths(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	for _, root := range []string{"/v1/buckets/b/keys/", "/v1/buckets/b/counters/", "/v1/types/counters/buckets/b/datatypes/"} {
		for _, key := range []string{"", "/", "a/", "/a", "/a//", "a%2Fb/", "a/b/", "a//b", "/a/b", "./a", "a/.", "a/../b", "a/%2e%2E/b", "../../c/keys/k"} {
			for _, method := range []string{"GET", "PUT", "POST", "DELETE"} {
				wantParts(t, Do(a, method, root+key, "1"), 400, `"code":"invalid_path"`, "%2F", "prefix=")
			}
		}
		wantParts(t, Do(a, "POST", root+"k/incr", "1"), 404, `"code":"unknown_route"`)
		wantParts(t, Do(a, "POST", root+strings.Repeat("a/", 2048)+"a", "1"), 414)
	}
	if len(c.Gets)+len(c.Puts)+len(c.Deletes) > 0 {
		t.Error("a refused request has reached the coordinator")
	}
}

// Without its empty end, a range would become a query for one term.
func TestV1RefusesEmptyTerms(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, index := range []string{"/v1/buckets/b/index/$key/", "/v1/types/default/buckets/b/index/$key/"} {
		for _, terms := range []string{"", "a/", "/z", "a/z/"} {
			wantParts(t, Do(a, "GET", index+terms, ""), 400, `"code":"invalid_path"`, "is empty")
		}
		wantParts(t, Do(a, "GET", index+"a/z", ""), 200)
	}
}

func TestV1KeyPathsInEveryKindOfBucket(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, root := range []string{"/buckets/b/counters/", "/types/counters/buckets/b/datatypes/"} {
		WantResponse(t, Do(a, "POST", "/v1"+root+"posts/7?ttl=1h", "5"), 204, "")
		wantParts(t, Do(a, "GET", root+"posts%2F7", ""), 200, "5")
		wantParts(t, Do(a, "GET", root+"posts/7", ""), 404)
	}
	if to := Do(a, "GET", "/v1/types/default/buckets/b/datatypes/posts/7", "").Header.Get("Location"); to != "/v1/buckets/b/counters/posts%2F7" {
		t.Errorf("the redirect leads to %q", to)
	}
	registers := NewRegisterAPI(t).API
	WantResponse(t, Do(registers, "PUT", "/v1"+ConsistentKey+"/leader", "n1", "If-None-Match", "*"), 204, "")
	WantResponse(t, Do(registers, "GET", ConsistentKey+"%2Fleader", ""), 200, "n1")
}

// Below /v1, such a route would be unreachable, because its suffix would be part of the key.
func TestNoRouteContinuesAfterAKey(t *testing.T) {
	for path := range NewCluster(t).NewAPI(t).Router.Routes() {
		if strings.Contains(path, "{key}/") {
			t.Errorf("%s continues after its key", path)
		}
	}
}

func TestKeyPathStaysInItsBucket(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	// The order matters, because the audit log names only the first of several similar refusals.
	for _, test := range []struct {
		path   string
		status int
	}{
		{"/v1/buckets/b/keys/buckets/c/keys/k", 204}, {"/v1/buckets/b/keys/../../c/keys/k", 400},
		{"/v1/buckets/c/keys/buckets/b/keys/k", 403}, {"/v1/types/u/buckets/b/keys/types/t/buckets/b/keys/k", 403},
	} {
		WantResponse(t, g.DoAs("owner", "PUT", test.path, "v"), test.status, "-")
	}
	if len(g.Puts) != 1 || g.Puts[0].Key.Bucket != "b" {
		t.Errorf("the writes are %+v", g.Puts)
	}
	if log := g.Log.String(); !strings.Contains(log, "target=/v1/buckets/c/keys/buckets/b/keys/k ") {
		t.Errorf("the audit log lacks the path that the client sent: %s", log)
	}
}

package httpapi_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// served stands for the status that the request gets from a node that requires no tokens.
const served = 0

// callers names the columns of routePermissions. NewAuthServer defines their tokens.
var callers = [...]string{"", "read", "write", "admin", "other", "owner"}

// routePermissions groups all routes by the status that each caller gets. GET also stands for HEAD,
// and "/buckets" also for the paths below a type.
var routePermissions = map[[len(callers)]int][]string{
	{served, served, served, served, served, served}: {"GET /ping", "GET /cluster/identity", "GET /livez", "GET /readyz", "GET /ui", "GET /ui/{file}"},
	{401, served, served, served, served, served}: {
		"GET /", "GET /stats", "GET /metrics", "GET /openapi.yaml", "GET /types", "GET /cluster", "GET /cluster/latencies", "GET /cluster/routes",
		"GET /cluster/tombstones", "GET /cluster/scrub", "GET /cluster/change", "GET /cluster/ring", "GET /cluster/nodes",
		"GET /cluster/history", "GET /cluster/data-loss", "GET /buckets", "GET /riak", "GET /types/{type}/props",
	},
	{401, served, served, served, 403, served}: {
		"GET /buckets/{bucket}/keys/{key}", "GET /buckets/{bucket}/keys", "GET /buckets/{bucket}/props", "POST /buckets/{bucket}/batch",
		"GET /riak/{bucket}/{key}", "GET /riak/{bucket}", "GET /cluster/explain", "GET /cluster/reaping",
		"GET /buckets/{bucket}/counters/{key}", "GET /buckets/{bucket}/datatypes/{key}",
		"GET /buckets/{bucket}/index", "GET /buckets/{bucket}/index/{field}/{term}", "GET /buckets/{bucket}/index/{field}/{from}/{to}",
		"GET /buckets/{bucket}/changes", "POST /buckets/{bucket}/changes",
	},
	{401, 403, served, served, 403, served}: {
		"PUT /buckets/{bucket}/keys/{key}", "POST /buckets/{bucket}/keys/{key}", "DELETE /buckets/{bucket}/keys/{key}",
		"POST /buckets/{bucket}/keys",
		"POST /buckets/{bucket}/counters/{key}", "POST /buckets/{bucket}/datatypes/{key}", "POST /buckets/{bucket}/datatypes",
		"PUT /riak/{bucket}/{key}", "POST /riak/{bucket}/{key}", "DELETE /riak/{bucket}/{key}", "POST /riak/{bucket}",
	},
	{401, 403, 403, served, 403, served}: {
		"PUT /buckets/{bucket}/props", "DELETE /buckets/{bucket}/props", "DELETE /buckets/{bucket}", "PUT /riak/{bucket}",
		"DELETE /buckets/{bucket}/keys",
	},
	{401, 403, 403, served, 403, 403}: {
		"PUT /types/{type}/props", "GET /backup", "POST /restore", "POST /cluster/scrub", "POST /cluster/change",
		"POST /cluster/change/replace",
		"POST /cluster/change/cancel", "POST /cluster/change/pause", "POST /cluster/change/resume", "POST /cluster/change/throttle",
		"POST /cluster/data-loss/acknowledge", "GET /debug/pprof", "GET /debug/pprof/{profile}",
	},
}

func TestEveryRouteEnforcesItsPermission(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) { testEveryRouteEnforcesItsPermission(t, prefix, "k") })
	t.Run("key with slashes", func(t *testing.T) { testEveryRouteEnforcesItsPermission(t, "/v1", "buckets/c/props") })
}

func testEveryRouteEnforcesItsPermission(t *testing.T, prefix, key string) {
	g, open := NewAuthServer(t, auth.Require, 0), NewAuthServer(t, auth.Off, 0)
	table := map[string][len(callers)]int{}
	for row, routes := range routePermissions {
		for _, route := range routes {
			table[route] = row
		}
	}
	general := strings.NewReplacer("HEAD", "GET", "/types/{type}/buckets", "/buckets")
	filled := strings.NewReplacer("{type}", "t", "{bucket}", "b", "{key}", key, "{file}", "app.js", "{profile}", "threadcreate",
		"{field}", "$key", "{term}", "k", "{from}", "a", "{to}", "z", "explain", "explain?bucket=b&key=k", "reaping", "reaping?bucket=b")
	for path, item := range describedAPI(t, open.API).Paths.Map() {
		for method, op := range item.Operations() {
			row, ok := table[general.Replace(method+" "+path)]
			if !ok {
				t.Errorf("%s %s is missing in routePermissions", method, path)
				continue
			}
			if public := op.Security != nil && len(*op.Security) == 0; public != (row[0] == served) {
				t.Errorf("%s %s has another security in openapi.yaml", method, path)
			}
			target := prefix + filled.Replace(path)
			if strings.Contains(path, "/datatypes") {
				// In a type without a data type, these routes return 403 for every caller.
				target = strings.Replace(target, "/types/t/", "/types/counters/", 1)
			}
			status := func(at *AuthServer, tokenName string) int {
				return at.DoAs(tokenName, method, target, `{"props":{}}`, "Content-Type", "application/json").StatusCode
			}
			for i, wanted := range row {
				if wanted == served {
					wanted = status(open, "")
				}
				if got := status(g, callers[i]); got != wanted {
					t.Errorf("%s %s as %q: %d, want %d", method, path, callers[i], got, wanted)
				}
			}
		}
	}
}

func TestPermissionsUseTheDecodedKey(t *testing.T) { inBothAPIs(t, testPermissionsUseTheDecodedKey) }

func testPermissionsUseTheDecodedKey(t *testing.T, prefix string) {
	g := NewAuthServer(t, auth.Require, 0)
	for request, status := range map[string]int{
		"GET /buckets/%62/props": 200, "GET //types/%64efault//buckets/b/props": 200, "GET /cluster/explain?bucket=%62&key=k": 200,
		"GET /buckets/%2562/props": 403, "GET /buckets/b%2F..%2Fc/props": 403, "GET /riak/t%2Fb": 403, "GET /riak/c?bucket=b": 403,
		"GET /cluster/explain?bucket=c&bucket=b&key=k": 403, "GET /cluster/explain?type=u&bucket=b&key=k": 403,
		// The type u exists and v does not.
		"GET /types/u/props": 403, "GET /types/v/props": 403, "POST /types/u/props": 403, "POST /types/v/props": 403,
		"GET /types/u/buckets": 403, "POST /types/t/props": 405,
	} {
		method, target, _ := strings.Cut(request, " ")
		if got := g.DoAs("owner", method, prefix+target, "").StatusCode; got != status {
			t.Errorf("%s: %d, want %d", request, got, status)
		}
	}
	WantResponse(t, g.DoAs("owner", "GET", "/v1/cluster/explain?TYPE=u&bucket=b&key=k", ""), 403, "-")
	WantResponse(t, g.DoAs("", "POST", "/types/v/props", ""), 401, "-")
	WantResponse(t, g.DoAs("owner", "GET", "/types", ""), 200, `{"types":["default","t"]}`+"\n")
}

func TestListsHideOtherBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewAuthServer(t, auth.Require, 0)
		for _, bucket := range []string{"a1", "a2", "a3", "c1", "c2", "z"} {
			g.StoreDirectly(ring.Key{Bucket: bucket, Key: "k"}, vclock.Write{Value: []byte("v")})
		}
		next := ""
		for _, name := range []string{"c1", "c2"} {
			var page struct {
				Buckets      []string
				Continuation string
			}
			err := json.NewDecoder(g.DoAs("other", "GET", "/buckets?buckets=true&limit=1"+next, "").Body).Decode(&page)
			if err != nil || !slices.Equal(page.Buckets, []string{name}) || (page.Continuation == "") != (name == "c2") {
				t.Fatalf("the page of %s: %+v, %v", name, page, err)
			}
			next = "&continuation=" + page.Continuation
		}
		WantResponse(t, g.DoAs("other", "GET", "/riak?buckets=count", ""), 200, `{"count":2}`+"\n")
		WantResponse(t, g.DoAs("read", "GET", "/riak?buckets=count", ""), 200, `{"count":6}`+"\n")
		if got := ReadText(t, g.DoAs("other", "GET", "/buckets?buckets=stream", "")); strings.ContainsAny(got, "az") || !strings.Contains(got, "c2") {
			t.Errorf("the stream is %s", got)
		}
	})
}

const mixedBatch = `{"op":"get","key":"k"}
{"op":"put","key":"k","value":"v","content_type":"text/plain"}
{"op":"delete","key":"k"}`

func TestBatchChecksPermissionPerLine(t *testing.T) {
	for tokenName, refused := range map[string]int{"read": 2, "write": 0} {
		g := NewAuthServer(t, auth.Require, 0)
		got := ReadText(t, g.DoAs(tokenName, "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"))
		if strings.Count(got, `"status":403`) != refused || len(g.Puts) != 2-refused || len(g.Gets) == 0 {
			t.Errorf("%s made %d writes: %s", tokenName, len(g.Puts), got)
		}
	}
}

package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
)

// wantWarningWith fails the test unless the response's warning contains part. An empty part means that there is no warning.
func wantWarningWith(t *testing.T, request string, r *http.Response, part string) {
	t.Helper()
	got := r.Header.Get(WarningHeader)
	if !strings.Contains(got, part) || part == "" && got != "" {
		t.Errorf("%s has the warning %q, want %q", request, got, part)
	}
}

func TestRiakPathsIgnoreTheSlashesAroundAKey(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const warning = `names the key "dir"`
	for rest, want := range map[string]string{
		"keys/dir/": warning, "keys//dir": warning, "keys//dir//": warning, "keys/%0D%0A%FF/": `names the key "\r\n\xff"`,
		"keys/dir": "", "keys/dir%2F": "", "keys/%2F%2Fdir": "", "/keys/dir": "",
	} {
		for _, method := range []string{"PUT", "GET", "DELETE"} {
			r := Do(a, method, "/buckets/b/"+rest, "1", "Content-Type", "text/plain")
			if r.StatusCode >= 300 {
				t.Errorf("%s %s returns %d", method, rest, r.StatusCode)
			}
			wantWarningWith(t, method+" "+rest, r, want)
		}
	}

	wantWarningWith(t, "an increment", Do(a, "POST", "/types/counters/buckets/b/datatypes/dir/", "1"), warning)
	wantWarningWith(t, "a list", Do(a, "GET", "/buckets/b/keys/?keys=true", ""), "")
	WantResponse(t, Do(a, "POST", "/buckets/b/keys/", "1", "Content-Type", "text/plain"), 201, "")
}

// A 403 would tell the author of "keys/$UNSET" to fetch an admin token.
func TestDeleteOfAnEmptyKeyIsNoDrop(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		g := NewAuthServer(t, auth.Require, 0)
		for _, token := range []string{"write", "admin"} {
			for _, path := range []string{"/buckets/b/keys/", "/types/t/buckets/b/keys//", "/buckets/b/keys/?prefix=a&confirm=b"} {
				wantParts(t, g.DoAs(token, "DELETE", prefix+path, ""), 400, "is empty, so nothing was")
			}
		}
	})
}

func TestV1WarnsOfAPlusSignThatSelectsKeys(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for target, want := range map[string]string{
		"/v1/buckets/b/keys?prefix=a+b":        "parameter prefix means a space",
		"/v1/buckets?PREFIX=a+b":               "parameter prefix means a space",
		"/v1/buckets/b/changes?prefix=a+b":     "parameter prefix means a space",
		"/v1/buckets/b/keys?start=a+b":         "parameter start means a space",
		"/v1/buckets/b/keys?prefix=a%2Bb%20c":  "",
		"/buckets/b/keys?keys=true&prefix=a+b": "", // The clients encode spaces in this way.
	} {
		for range 2 { // The second request finds the check of its query in the cache.
			wantWarningWith(t, target, Do(a, "GET", target, ""), want)
		}
	}
}

func TestV1RefusesTheCopyRequestOfS3(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, v1Key, "kept")
	for _, method := range []string{"PUT", "POST"} {
		wantParts(t, Do(a, method, v1Key, "", "X-Amz-Copy-Source", "/b/other"), 400, `"code":"invalid_header"`, "GET it and PUT it")
	}
	WantResponse(t, Do(a, "GET", v1Key, ""), 200, "kept")
}

func TestGuessedRoutesLeadToTheCluster(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		a := NewCluster(t).NewAPI(t)
		for _, path := range []string{"/version", "/members", "/nodes", "/cluster/members"} {
			wantParts(t, Do(a, "GET", prefix+path, ""), 404, "; "+prefix+"/cluster has this node's version and the members")
		}
		wantParts(t, Do(a, "GET", prefix+"/cluster", ""), 200, `"version":`, `"members":`)
	})
}

package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	. "cartwheel/internal/testkit/apitest"
)

// Legacy and current paths reach the same objects. The paths in a response have the form of the
// request's path.
func TestLegacyPaths(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	plain := []string{"Content-Type", "text/plain"}
	WantResponse(t, Do(a, "PUT", "/riak/a%2Fb/k%20", "v", append(plain, "Link",
		`</riak/a%2Fb>; rel="up", </riak/a%2Fb/x>; riaktag="t, </buckets/", </buckets/c/keys/y%2Fz>; riaktag="u"`)...), 204, "")
	const present = `</buckets/a%2Fb>; rel="up", </buckets/a%2Fb/keys/x>; riaktag="t, </buckets/", </buckets/c/keys/y%2Fz>; riaktag="u"`
	const old = `</riak/a%2Fb>; rel="up", </riak/a%2Fb/x>; riaktag="t, </buckets/", </riak/c/y%2Fz>; riaktag="u"`
	r := WantResponse(t, Do(a, "GET", "/buckets/a%2Fb/keys/k+", ""), 200, "v")
	o := WantResponse(t, Do(a, "GET", "/riak/a%2Fb/k+", ""), 200, "v")
	if r.Header.Get("Link") != present || o.Header.Get("Link") != old {
		t.Errorf("Link\n%s\n%s", r.Header.Get("Link"), o.Header.Get("Link"))
	}
	if o.Header.Get("ETag") != r.Header.Get("ETag") || o.Header.Get("X-Riak-Vclock") != r.Header.Get("X-Riak-Vclock") || o.Header.Get("X-Riak-Vclock") == "" {
		t.Errorf("%v\n%v", r.Header, o.Header)
	}
	WantResponse(t, Do(a, "HEAD", "/riak/a%2Fb/k+", ""), 200, "")
	WantResponse(t, Do(a, "POST", "/riak/a%2Fb/k+", "w", plain...), 204, "")
	body := ReadText(t, Do(a, "GET", "/riak/a%2Fb/k+", "", "Accept", "multipart/mixed"))
	if strings.Count(body, `Link: </riak/a%2Fb>; rel="up"`) != 2 || strings.Contains(body, "Link: </buckets/") {
		t.Errorf("got %s", body)
	}
	body = ReadText(t, Do(a, "GET", "/buckets/a%2Fb/keys/k+", "", "Accept", "multipart/mixed"))
	if strings.Count(body, `Link: </buckets/a%2Fb>; rel="up"`) != 2 || strings.Contains(body, "Link: </riak/") {
		t.Errorf("got %s", body)
	}
	WantResponse(t, Do(a, "GET", "/riak/a%2Fb/k+?r=x", ""), 400, "-")
	r = WantResponse(t, Do(a, "POST", "/riak/a%2Fb", "w", plain...), 201, "")
	place := r.Header.Get("Location")
	if !strings.HasPrefix(place, "/riak/a%2Fb/") {
		t.Fatalf("Location %q", place)
	}
	r = WantResponse(t, Do(a, "GET", place, ""), 200, "w")
	if r.Header.Get("Link") != `</riak/a%2Fb>; rel="up"` {
		t.Errorf("Link %q", r.Header.Get("Link"))
	}
	WantResponse(t, Do(a, "DELETE", place, ""), 204, "")
	WantResponse(t, Do(a, "GET", "/buckets/a%2Fb/keys/"+strings.TrimPrefix(place, "/riak/a%2Fb/"), ""), 404, "not found\n")
	r = WantResponse(t, Do(a, "OPTIONS", "/riak/b/k", ""), 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET, POST, PUT, DELETE" {
		t.Errorf("Allow %q", r.Header.Get("Allow"))
	}
}

// /riak/BUCKET returns the properties, the keys, or both.
func TestLegacyBucketPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		c.StoreKeys("k")
		WantResponse(t, Do(a, "PUT", "/riak/b", `{"props":{"allow_mult":false}}`, "Content-Type", "application/json"), 204, "")
		props := strings.TrimSuffix(ReadText(t, Do(a, "GET", "/buckets/b/props", "")), "\n")
		if !strings.Contains(props, `"allow_mult":false`) {
			t.Fatal(props)
		}
		for query, body := range map[string]string{
			"":                             props + "\n",
			"?props=true":                  props + "\n",
			"?props=True&keys=False":       props + "\n",
			"?props=false":                 "{}\n",
			"?keys=true":                   props[:len(props)-1] + `,"keys":["k"]}` + "\n",
			"?keys=true&props=false":       `{"keys":["k"]}` + "\n",
			"?keys=stream":                 props + `{"keys":["k"]}{"keys":[]}`,
			"?keys=stream&props=false":     `{"keys":["k"]}{"keys":[]}`,
			"?keys=stream&prefix=x":        props + `{"keys":[]}`,
			"?keys=count":                  `{"count":1}` + "\n",
			"?keys=true&limit=1&props=no":  props[:len(props)-1] + `,"keys":["k"]}` + "\n",
			"?keys=true&props=FALSE&start": `{"keys":["k"]}` + "\n",
		} {
			WantResponse(t, Do(a, "GET", "/riak/b"+query, ""), 200, body)
		}
		WantResponse(t, Do(a, "GET", "/riak", ""), 200, `{"buckets":[]}`+"\n")
		WantResponse(t, Do(a, "GET", "/riak/?buckets=true", ""), 200, `{"buckets":["b"]}`+"\n")
		WantResponse(t, Do(a, "GET", "/riak/b?timeout=x", ""), 400, `{"error":"Bad timeout value \"x\". `+TimeoutHint+`"}`+"\n")
		if !json.Valid([]byte(ReadText(t, Do(a, "GET", "/riak/b?keys=true", "")))) {
			t.Error("not JSON")
		}
	})
}

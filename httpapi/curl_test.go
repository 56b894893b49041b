package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

func TestJSONBodiesNeedNoHeaderWithCurl(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	asForm := []string{"Content-Type", "application/x-www-form-urlencoded"}
	const counter = "/types/counters/buckets/b/datatypes/k"
	WantResponse(t, Do(a, "POST", counter+"?returnbody=true", "1", asForm...), 200, `{"type":"counter","value":1}`+"\n")
	WantResponse(t, Do(a, "POST", counter, "increment=1", asForm...), 400, "-")
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"r":1}}`, asForm...), 204, "")
}

func TestWebPagesMustDeclareJSON(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const counter = "/types/counters/buckets/b/datatypes/k"
	for header, value := range map[string]string{"Origin": "http://example.com", "Sec-Fetch-Site": "same-origin"} {
		WantResponse(t, Do(a, "POST", counter, "1", header, value, "Content-Type", "application/x-www-form-urlencoded"), 406, "-")
		WantResponse(t, Do(a, "POST", counter, "1", header, value, "Content-Type", "application/json"), 204, "")
	}
}

func TestPlusInAPathGetsAWarning(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for path, want := range map[string]bool{
		"/buckets/b/keys/a+b": true, "/buckets/b/index/email_bin/bob+shop@x.org": true, "/buckets/a+b//keys/a%2Fb": true,
		"/buckets/b/keys/a%2Bb": false, "/buckets/b/keys/a%20b": false, "/buckets/b/keys/k?vtag=a+b": false,
	} {
		if warning := Do(a, "GET", path, "").Header.Get("X-Cartwheel-Warning"); strings.Contains(warning, "%2B") != want {
			t.Errorf("%s has the warning %q", path, warning)
		}
	}
}

func TestInlineJSON(t *testing.T) {
	long := `"` + strings.Repeat("x", 20_000) + `"`
	for _, c := range []struct{ contentType, value, want string }{
		{"application/json", "{\"a\":\r\n1}\n", `"json":{"a":1}`},
		{"application/geo+json; charset=utf-8", "null", `"json":null`},
		{"application/json", "[\r\n" + long + "]\n", `"json":[` + long + `]`},
		{"application/json", "{", `"value":"{"`},
		{"application/json", "\"\xff\"", `"base64":"Iv8i"`},
		{"text/plain", "1", `"value":"1"`},
	} {
		a := NewCluster(t).NewAPI(t)
		for siblings := 1; siblings <= 2; siblings++ {
			WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", c.value, "Content-Type", c.contentType), 204, "")
			read := Do(a, "GET", "/buckets/b/keys/k?format=json&inline_json=true", "")
			batch := Do(a, "POST", "/buckets/b/batch?inline_json=true", `{"op":"get","key":"k"}`, "Content-Type", "application/x-ndjson")
			for _, body := range []string{ReadText(t, read), ReadText(t, batch)} {
				if strings.Count(body, c.want) != siblings || !json.Valid([]byte(body)) {
					t.Errorf("%d siblings with %.20q: %.500s", siblings, c.value, body)
				}
			}
		}
	}
}

func TestRootLinksTheConsole(t *testing.T) {
	WantMatch(t, Do(NewCluster(t).NewAPI(t), "GET", "/", ""), 200, `(?s).*href="ui/".*href="v1/openapi.yaml".*riak_kv_wm_object.*`)
}

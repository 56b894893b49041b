package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

// forPlainAndLinearizableKeys runs a test with the path of a key of each kind, whose value is "kept". The path has no prefix.
func forPlainAndLinearizableKeys(t *testing.T, test func(t *testing.T, a *API, path string)) {
	t.Run("plain", func(t *testing.T) {
		a := NewCluster(t).NewAPI(t)
		Put(t, a, KeyPath, "kept")
		test(t, a, KeyPath)
	})
	t.Run("linearizable", func(t *testing.T) {
		a := NewRegisterAPI(t).API
		Put(t, a, ConsistentKey, "kept")
		test(t, a, ConsistentKey)
	})
}

// postBatch sends a batch to the bucket of the key with the given path.
func postBatch(a *API, keyPath string, lines ...string) *http.Response {
	bucket, _, _ := strings.Cut(keyPath, "/keys/")
	return Do(a, "POST", bucket+"/batch", strings.Join(lines, "\n"), "Content-Type", "application/x-ndjson")
}

func TestV1RefusesConditionsThatAreNotAtomic(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "kept")
	const counter = "/v1/types/counters/buckets/b/"
	WantResponse(t, Do(a, "POST", counter+"datatypes/k", "1"), 204, "")
	read := Do(a, "GET", v1Key, "")
	writes := len(c.Puts)

	const date = "Fri, 01 Jan 2100 00:00:00 GMT"
	for _, condition := range [][]string{
		{"If-Match", ETagOf(read)}, {"If-Match", "*"}, {"If-Match", ""}, {"If-None-Match", "*"}, {"If-None-Match", `"other"`},
		{"If-Unmodified-Since", date}, {"If-Modified-Since", date},
		{"X-Cartwheel-If-Not-Modified", read.Header.Get("X-Cartwheel-Context")}, {"X-Riak-If-Not-Modified", "x"},
	} {
		for _, request := range []string{
			"PUT " + v1Key, "POST " + v1Key, "DELETE " + v1Key, "PUT " + v1Key + "-new?w=all&pw=all", "POST /v1/buckets/b/keys",
			"DELETE " + counter + "keys/k", "POST " + counter + "datatypes/k", "POST /v1/buckets/b/counters/c", "POST /v1/buckets/b/batch",
		} {
			method, target, _ := strings.Cut(request, " ")
			wantParts(t, Do(a, method, target, "1", condition...), 400, `"code":"invalid_header"`)
		}
	}
	wantParts(t, Do(a, "PUT", v1Key, "1", "If-Match", "*"), 400, "/v1/types/consistent", "X-Cartwheel-Context")
	if len(c.Puts) != writes || len(c.Deletes) > 0 {
		t.Errorf("the refused requests have made %d puts and %d deletes", len(c.Puts)-writes, len(c.Deletes))
	}

	registers := NewRegisterAPI(t).API
	wantParts(t, Do(registers, "PUT", "/v1"+ConsistentKey, "1", "If-Modified-Since", date), 400)
	WantResponse(t, Do(registers, "PUT", "/v1"+ConsistentKey, "1", "If-None-Match", "*"), 204, "")

	inRiak := WantResponse(t, Do(a, "PUT", KeyPath, "new", "Content-Type", "text/plain", "If-Match", ETagOf(read)), 204, "")
	wantWarningWith(t, "a conditional write without /v1", inRiak, "")
}

func TestV1RefusesAValueThatIsMissingByMistake(t *testing.T) {
	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		path = "/v1" + path
		generated, key, _ := strings.Cut(path, "/keys/")
		for _, slip := range []struct{ contentType, body string }{
			{"", ""}, {"*/*", ""}, {"application/x-www-form-urlencoded", ""}, {"Application/X-WWW-Form-Urlencoded; charset=UTF-8", ""},
			{"application/json", ""}, {"application/json ; charset=utf-8", "\n"}, {"application/ld+json", " \r\n"},
		} {
			for _, request := range []string{"PUT " + path, "PUT " + path + "?ttl=60", "POST " + path, "POST " + generated + "/keys"} {
				method, target, _ := strings.Cut(request, " ")
				wantParts(t, Do(a, method, target, slip.body, "Content-Type", slip.contentType), 400, `"code":"invalid_body"`, "text/plain")
			}
		}

		line := fmt.Sprintf(`{"op":"put","key":%q,"value":"","content_type":"application/json"}`, key)
		wantParts(t, postBatch(a, path, line), 200, `"status":400`, `"code":"invalid_body"`)
		WantResponse(t, Do(a, "GET", path, ""), 200, "kept")
	})
}

func TestAnEmptyValueCanBeStoredOnPurpose(t *testing.T) {
	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		for _, contentType := range []string{"text/plain", "application/octet-stream"} {
			r := WantResponse(t, Do(a, "PUT", "/v1"+path+"?ttl=60", "", "Content-Type", contentType), 204, "")
			wantWarningWith(t, "an empty "+contentType, r, "")
			WantResponse(t, Do(a, "GET", "/v1"+path, ""), 200, "")
		}

		for _, field := range []string{"value", "base64"} {
			wantParts(t, postBatch(a, "/v1"+path, `{"op":"put","key":"marker","`+field+`":"","content_type":"text/plain"}`), 200, `"status":204`)
		}
		WantResponse(t, Do(a, "PUT", path+"-riak", "", "Content-Type", "application/json"), 204, "")
	})
}

func TestRiakPathsRefuseTheOptionsOfV1(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const counter = "/types/counters/buckets/b/datatypes/k"
	writes := []string{"PUT " + KeyPath, "DELETE " + KeyPath, "POST /buckets/b/keys", "PUT /riak/b/k", "POST " + counter,
		"POST /buckets/b/counters/k", "POST /buckets/b/batch"}
	send := func(request string, headers ...string) *http.Response {
		method, target, _ := strings.Cut(request, " ")
		return Do(a, method, target, "1", append(headers, "Content-Type", "application/x-ndjson")...)
	}

	for _, request := range writes {
		for header, advice := range map[string]string{
			"X-Cartwheel-Context": "X-Riak-Vclock", "X-Cartwheel-Meta-Owner": "X-Riak-Meta-Owner", "X-Cartwheel-Index-Team_bin": "X-Riak-Index-",
			"X-Cartwheel-If-Not-Modified": "X-Riak-If-Not-Modified", "X-Cartwheel-Expire": "did you mean X-Cartwheel-Expires?",
		} {
			wantParts(t, send(request, header, "x"), 400, advice)
		}

		for range 2 { // The second request finds the check of its query in the cache.
			wantParts(t, send(request+"?ttl=60"), 400, "/v1", "X-Cartwheel-Expires")
			wantParts(t, send(request+"?a&b&c&d&e&f&%54TL=60"), 400, "/v1", "X-Cartwheel-Expires")
			wantParts(t, send(request+"?W=3"), 400, "lower case")
		}
	}
	wantParts(t, send("GET "+KeyPath+"?R=3"), 400, "lower case")
	wantParts(t, send("GET "+KeyPath+"?include_context=false"), 400, "/v1")
	wantParts(t, send("DELETE "+KeyPath, "X-Cartwheel-Expires", "+60"), 400, "at once")
	wantParts(t, send("POST /buckets/b/batch", "X-Riak-Index-Team_bin", "red"), 400, "in each line")
	if len(c.Gets)+len(c.Puts)+len(c.Deletes) > 0 {
		t.Error("a refused request has reached the coordinator")
	}
}

// Release 0.14.0 has clients that send these options without /v1.
func TestRiakPathsAcceptWhatTheClientsSend(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	written := Put(t, a, KeyPath+"?w=2&timeout=5000&consistency=quorum", "v", "X-Cartwheel-Request-Id", strings.Repeat("1", 32),
		"X-Cartwheel-Attempt", "1", "X-Cartwheel-Expires", "+60000ms", "X-Cartwheel-Session", "new", "X-Cartwheel-Routed", "true")
	wantWarningWith(t, "the write", written, "")

	// A program may copy the headers of a read into its write.
	var copied []string
	for name, values := range WantResponse(t, Do(a, "GET", KeyPath+"-new", ""), 404, "not found\n").Header {
		if strings.HasPrefix(name, "X-Cartwheel-") {
			copied = append(copied, name, values[0])
		}
	}
	Put(t, a, KeyPath+"-new", "v", copied...)

	for _, query := range []string{"?_=1a&timeout=5000", "?&_=2b"} {
		read := WantResponse(t, Do(a, "GET", KeyPath+query, ""), 200, "v")
		wantWarningWith(t, query, read, "")
		if read.Header.Get("X-Cartwheel-Expires") == "" {
			t.Error("the value does not expire")
		}
	}
}

func TestBatchThatIsNotOneObjectPerLineChangesNothing(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
			_, key, _ := strings.Cut(path, "/keys/")
			put := fmt.Sprintf(`{"op":"put","key":%q,"value":"new"}`, key)
			for _, lines := range [][]string{
				{"[", put + ",", put, "]"}, {"[" + put + "]"}, {put + ",", put}, {`{"ops":[`, put, "]}"}, {put, put[:20]}, {"op,key", put},
			} {
				wantParts(t, postBatch(a, prefix+path, lines...), 400, "one JSON object per line")
			}
			WantResponse(t, Do(a, "GET", path, ""), 200, "kept")
		})
	})
}

func TestIndexedBucketRefusesCompressedJSON(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
			bucket, key, _ := strings.Cut(path, "/keys/")
			put := func(target, contentType, coding string, headers ...string) *http.Response {
				return Do(a, "PUT", prefix+target, "1", append(headers, "Content-Type", contentType, "Content-Encoding", coding)...)
			}
			WantResponse(t, put(path+"-before", "application/json", "gzip"), 204, "")
			WantResponse(t, Do(a, "PUT", "/v1"+bucket+"/props", `{"indexes":{"plan_bin":"/plan"}}`), 204, "")

			wantParts(t, put(path, "application/json", "gzip"), 415, "uncompressed", "-Index-")
			wantParts(t, put(path, "application/ld+json; charset=utf-8", "br"), 415)
			line := `{"op":"put","key":%q,"base64":"MQ==","content_type":"application/json","content_encoding":"gzip"%s}`
			wantParts(t, postBatch(a, prefix+path, fmt.Sprintf(line, key, "")), 200, `"status":415`)
			WantResponse(t, Do(a, "GET", path, ""), 200, "kept")

			WantResponse(t, put(path, "application/json", "gzip", "X-Riak-Index-Plan_bin", "pro"), 204, "")
			WantResponse(t, put(path, "image/svg+xml", "gzip"), 204, "")
			wantParts(t, postBatch(a, prefix+path, fmt.Sprintf(line, key, `,"indexes":{"plan_bin":"pro"}`)), 200, `"status":204`)
		})
	})
}

// Without its empty segment, the first path would name the properties of the bucket "keys".
func TestV1RefusesAnEmptyBucketOrType(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, path := range []string{"/buckets//keys/props", "/buckets//keys/k", "/types/default/buckets//keys/props", "/types//buckets/b/keys/k"} {
		for _, method := range []string{"GET", "DELETE"} {
			wantParts(t, Do(a, method, "/v1"+path, ""), 400, "is empty")
		}
	}
}

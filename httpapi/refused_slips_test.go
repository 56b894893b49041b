package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

const (
	counterBucket = "/types/counters/buckets/b"
	counterPath   = counterBucket + "/datatypes/k"
	pastTime      = "1999-01-01T00:00:00Z"
)

// putLine returns the line of a batch that puts the key with the given path.
func putLine(path, fields string) string {
	_, key, _ := strings.Cut(path, "/keys/")
	return fmt.Sprintf(`{"op":"put","key":%q,%s}`, key, fields)
}

// newAPIWithCounter returns an API in which counterPath has the value 1.
func newAPIWithCounter(t *testing.T) *API {
	a := NewCluster(t).NewAPI(t)
	WantResponse(t, Do(a, "POST", "/v1"+counterPath, "1"), 204, "")
	return a
}

func TestExpiryTimeInThePastIsRefused(t *testing.T) {
	past := []string{"Content-Type", "text/plain", "X-Cartwheel-Expires", pastTime}
	inBothAPIs(t, func(t *testing.T, prefix string) {
		forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
			for _, headers := range [][]string{nil, {"Idempotency-Key", "a"}} {
				wantParts(t, Do(a, "PUT", prefix+path, "new", append(headers, past...)...), 400, "has passed", "DELETE")
			}
			wantParts(t, postBatch(a, prefix+path, putLine(path, `"value":"new","expires":"`+pastTime+`"`)), 200, `"status":400`, "has passed")
			WantResponse(t, Do(a, "GET", path, ""), 200, "kept")
		})

		leases := NewRegisterAPI(t).API
		wantParts(t, Do(leases, "PUT", prefix+ConsistentKey, "me", append(past, "If-None-Match", "*")...), 400, "has passed")

		a := newAPIWithCounter(t)
		for _, path := range []string{counterPath, "/buckets/b/counters/k"} {
			wantParts(t, Do(a, "POST", prefix+path, "1", "Content-Type", "application/json", "X-Cartwheel-Expires", pastTime), 400, "has passed")
		}
		wantParts(t, postBatch(a, prefix+counterBucket, `{"op":"update","key":"k","update":1,"expires":"`+pastTime+`"}`), 200, "has passed")
		wantParts(t, Do(a, "GET", counterPath, ""), 200, `"value":1`)
	})
}

func TestClientsMayRetryAndCopyValuesThatHaveExpired(t *testing.T) {
	past := []string{"Content-Type", "text/plain", "X-Cartwheel-Expires", pastTime}
	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		wantParts(t, Do(a, "PUT", "/v1"+path, "updated", append(past, "X-Cartwheel-Attempt", "1")...), 204)
		wantParts(t, Do(a, "PUT", path, "imported", append(past, "X-Cartwheel-Request-Id", strings.Repeat("1", 32))...), 204)
		wantParts(t, Do(a, "PUT", "/v1"+path, "retried", append(past, "X-Cartwheel-Attempt", "2")...), 204)

		bucket, _, _ := strings.Cut(path, "/keys/")
		loaded := putLine(path, `"value":"loaded","expires":"`+pastTime+`"`)
		wantParts(t, Do(a, "POST", "/v1"+bucket+"/batch", loaded, "X-Cartwheel-Attempt", "1"), 200, `"status":204`)
	})
	wantParts(t, Do(newAPIWithCounter(t), "POST", "/v1"+counterPath, "1", "X-Cartwheel-Expires", pastTime, "X-Cartwheel-Attempt", "1"), 204)
}

func TestV1RefusesAnEmptyExpiryTime(t *testing.T) {
	empty := []string{`"expires":""`, `"expires":null`}
	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		for _, field := range empty {
			wantParts(t, postBatch(a, "/v1"+path, putLine(path, `"value":"new",`+field)), 200, `"status":400`, "never")
		}
		wantParts(t, doWithEmptyExpiry(a, "PUT", "/v1"+path), 400, "never")
		WantResponse(t, Do(a, "GET", path, ""), 200, "kept")

		wantParts(t, doWithEmptyExpiry(a, "PUT", path), 204)
		wantParts(t, postBatch(a, path, putLine(path, `"value":"new","expires":""`)), 200, `"status":204`)
	})

	a := newAPIWithCounter(t)
	for _, field := range empty {
		wantParts(t, postBatch(a, "/v1"+counterBucket, `{"op":"update","key":"k","update":1,`+field+`}`), 200, `"status":400`, "never")
	}
	wantParts(t, doWithEmptyExpiry(a, "POST", "/v1"+counterPath), 400, "never")
	wantParts(t, postBatch(a, "/v1"+counterBucket, `{"op":"get","key":"k","expires":null}`), 200, `"value":1`)
}

func doWithEmptyExpiry(a *API, method, target string) *http.Response {
	r := httptest.NewRequest(method, "http://127.0.0.1"+target, strings.NewReader("1"))
	r.Header = http.Header{"Content-Type": {"application/json"}, "X-Cartwheel-Expires": {""}}

	w := httptest.NewRecorder()
	a.ServeHTTP(w, r)
	return w.Result()
}

func TestV1RefusesADeleteWithABody(t *testing.T) {
	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		for _, body := range []string{`{"context":"x"}`, `{"if_match":"5"}`, "5"} {
			wantParts(t, Do(a, "DELETE", "/v1"+path, body), 400, `"code":"invalid_body"`, "X-Cartwheel-Context")
		}
		WantResponse(t, Do(a, "GET", path, ""), 200, "kept")
		wantParts(t, Do(a, "DELETE", "/v1"+path, "{}"), 204)

		Put(t, a, path, "again")
		wantParts(t, Do(a, "DELETE", path, "ignored"), 204)
	})

	a := newAPIWithCounter(t)
	wantParts(t, Do(a, "DELETE", "/v1"+counterBucket+"/keys/k", `{"increment":1}`), 400)

	const props = "/buckets/b/props"
	wantParts(t, Do(a, "PUT", "/v1"+props, `{"ttl":77}`), 204)
	wantParts(t, Do(a, "DELETE", "/v1"+props, `{"indexes":{"b_bin":null}}`), 400, "PUT")
	wantParts(t, Do(a, "GET", props, ""), 200, `"ttl":77`)
	wantParts(t, Do(a, "DELETE", props, "ignored"), 204)
}

func TestV1RefusesABlankValueWithoutAContentType(t *testing.T) {
	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		for _, contentType := range []string{"", "application/x-www-form-urlencoded"} {
			for _, blank := range []string{"\n", " \r\n"} {
				wantParts(t, Do(a, "PUT", "/v1"+path, blank, "Content-Type", contentType), 400, "text/plain")
			}
		}
		for _, field := range []string{`"value":""`, `"base64":""`, `"value":"\n"`, `"value":"","content_type":null`} {
			wantParts(t, postBatch(a, "/v1"+path, putLine(path, field)), 200, `"status":400`, "content_type")
		}
		WantResponse(t, Do(a, "GET", path, ""), 200, "kept")

		wantParts(t, Do(a, "PUT", "/v1"+path, "\n", "Content-Type", "text/plain"), 204)
		wantParts(t, postBatch(a, path, putLine(path, `"value":""`)), 200, `"status":204`)
	})
}

func TestBatchWithInvalidJSONChangesNothing(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
			put := putLine(path, `"value":"new"`)
			wantParts(t, postBatch(a, prefix+path, put, `{"op":"put","key":"26","json":}`), 400, "line 2", "nothing was applied")
			wantParts(t, postBatch(a, prefix+path, put, `{"op":"get","key":"k",}`), 400, "at byte 22")
			wantParts(t, postBatch(a, prefix+path, put+put), 400, "--data-binary")
			WantResponse(t, Do(a, "GET", path, ""), 200, "kept")
		})
	})

	for _, body := range []string{"", "\n\n"} {
		wantParts(t, postBatch(NewCluster(t).NewAPI(t), v1Key, body), 400, "no lines")
	}
}

func TestIndexedBucketRefusesJSONThatItsIndexesCannotRead(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
			const invalid = `{"a":"x","n":}`
			bucket, _, _ := strings.Cut(path, "/keys/")
			put := func(body, contentType string, headers ...string) *http.Response {
				return Do(a, "PUT", prefix+path, body, append(headers, "Content-Type", contentType)...)
			}
			wantParts(t, Do(a, "PUT", prefix+path+"-before", invalid, "Content-Type", "application/json"), 204)
			wantParts(t, Do(a, "PUT", "/v1"+bucket+"/props", `{"indexes":{"a_bin":"/a","n_int":"/n"}}`), 204)

			wantParts(t, put(invalid, "application/json"), 400, "not valid JSON", "byte 13")
			wantParts(t, put(invalid, "application/x-www-form-urlencoded"), 400, "not valid JSON")
			line := putLine(path, `"value":"{","content_type":"application/json"`)
			wantParts(t, postBatch(a, prefix+path, line), 200, `"status":400`, "not valid JSON")
			wantParts(t, put("1", "application/json", "Content-Encoding", "gzip", "X-Riak-Index-Other_bin", "x"), 415)
			wantParts(t, put("1", "application/json", "Content-Encoding", "gzip", "X-Riak-Index-A_bin", "x"), 415)
			WantResponse(t, Do(a, "GET", path, ""), 200, "kept")

			wantParts(t, put(invalid, "text/plain"), 204)
			wantParts(t, put("text", "application/x-www-form-urlencoded"), 204)
			wantParts(t, put("\ufeff{}\n", "application/json"), 204)
			wantParts(t, put("1", "application/json", "Content-Encoding", "gzip", "X-Riak-Index-A_bin", "x", "X-Riak-Index-N_int", "1"), 204)
		})
	})
}

// readProps returns the properties that a GET shows.
func readProps(t *testing.T, a *API, path string) map[string]any {
	t.Helper()
	var document struct{ Props map[string]any }
	if err := json.NewDecoder(Do(a, "GET", path, "").Body).Decode(&document); err != nil {
		t.Fatal(err)
	}
	return document.Props
}

// putProps sends properties in the form that all paths accept.
func putProps(t *testing.T, a *API, path string, props any) *http.Response {
	t.Helper()
	body, err := json.Marshal(map[string]any{"props": props})
	if err != nil {
		t.Fatal(err)
	}
	return Do(a, "PUT", path, string(body), "Content-Type", "application/json")
}

func TestChangeOfIndexesThatWouldMissItsPurposeIsRefused(t *testing.T) {
	inBothAPIs(t, func(t *testing.T, prefix string) {
		for _, path := range []string{prefix + "/buckets/b/props", prefix + "/types/mine/props"} {
			a := NewCluster(t).NewAPI(t)
			setIndexes := func(indexes string) *http.Response {
				return putProps(t, a, path, json.RawMessage(`{"indexes":`+indexes+`}`))
			}
			wantParts(t, setIndexes(`{}`), 204)
			wantParts(t, setIndexes(`{"email_bin":"/email","va_bin":"/a","vb_bin":"/b"}`), 204)

			read := readProps(t, a, path)
			wantParts(t, putProps(t, a, path, read), 204)
			delete(read["indexes"].(map[string]any), "email_bin")
			wantParts(t, putProps(t, a, path, read), 400, "email_bin", "null")
			delete(read, "indexes")
			wantParts(t, putProps(t, a, path, read), 400, "email_bin", "null")

			wantParts(t, setIndexes(`{}`), 400, "null")
			wantParts(t, setIndexes(`{"emial_bin":null}`), 400, "did you mean email_bin?")
			wantParts(t, setIndexes(`{"email_bin":""}`), 400, "remove the index first")
			wantParts(t, setIndexes(`{"email_bin":["/email",""]}`), 400, "remove the index first")
			wantParts(t, Do(a, "GET", path, ""), 200, `"email_bin":"/email"`)

			for range 2 {
				for _, indexes := range []string{
					`{"email_bin":"/email"}`, `{"va_bin":null}`, `{"unrelated_bin":null}`, `{"email2_bin":null}`,
					`{"whole_bin":""}`, `{"name_bin":null,"names_bin":"/n"}`,
				} {
					wantParts(t, setIndexes(indexes), 204)
				}
			}
		}
	})
}

func TestV1RefusesConditionsThatItWouldIgnore(t *testing.T) {
	a := newAPIWithCounter(t)
	Put(t, a, KeyPath, "kept")
	send := func(request, body, header string) *http.Response {
		method, target, _ := strings.Cut(request, " ")
		return Do(a, method, "/v1"+target, body, header, "1")
	}

	for _, request := range []string{
		"DELETE /buckets/b?confirm=b", "DELETE /buckets/b/keys?prefix=k&confirm=b", "PUT /buckets/b/props", "DELETE /buckets/b/props", "PUT /types/t/props",
	} {
		for _, header := range []string{"If-Match", "If-None-Match", "If-Unmodified-Since", "X-Cartwheel-Context", "X-Cartwheel-Version"} {
			wantParts(t, send(request, "{}", header), 400, `"code":"invalid_header"`, "cannot be conditional")
		}
	}
	for _, request := range []string{"PUT " + KeyPath, "DELETE " + KeyPath, "POST " + counterPath, "POST /buckets/b/batch"} {
		wantParts(t, send(request, "{}", "X-Cartwheel-Version"), 400, `"code":"invalid_header"`)
	}
	WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "kept")
	wantParts(t, Do(a, "PUT", "/buckets/b/props", `{"props":{}}`, "Content-Type", "application/json", "If-Match", "1"), 204)

	forPlainAndLinearizableKeys(t, func(t *testing.T, a *API, path string) {
		for _, method := range []string{"PUT", "DELETE"} {
			for _, header := range []string{"If-Non-Match", "If_None_Match", "IfNoneMatch", "If-Not-Exists", "If-Range", "X-If-Match"} {
				wantParts(t, Do(a, method, "/v1"+path, "{}", header, "*"), 400, "If-None-Match")
			}
		}
		WantResponse(t, Do(a, "GET", "/v1"+path, "", "If-Non-Match", "*"), 200, "kept")
		wantParts(t, Do(a, "PUT", path, "new", "Content-Type", "text/plain", "If-Non-Match", "*"), 204)
	})
}

func TestErrorsNameTheRemedy(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const batch, get = "/v1/buckets/b/batch", `{"op":"get","key":"k"}`
	wantParts(t, Do(a, "POST", batch+"?ttl=60", get), 400, "in a batch, give each line the field")
	wantParts(t, Do(a, "POST", batch, get, "If-None-Match", "*"), 400, "if_none_match")
	wantParts(t, Do(a, "POST", batch, get, "If-Match", "1"), 400, "if_match")
	wantParts(t, Do(a, "POST", batch, `{"op":"put","key":"k","value":null}`), 200, `"status":400`, `\"json\"`)

	for _, ttl := range []string{"null", `"never"`} {
		wantParts(t, Do(a, "PUT", "/v1/buckets/b/props", `{"ttl":`+ttl+`}`), 400, "0 to remove")
	}
	for name, meant := range map[string]string{"tll": "ttl", "ttls": "ttl", "tl": "ttl", "index": "indexes"} {
		wantParts(t, putProps(t, a, "/buckets/b/props", map[string]int{name: 1}), 400, "did you mean "+meant)
	}
}

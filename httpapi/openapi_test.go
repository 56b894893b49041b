package httpapi_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	. "cartwheel/internal/testkit/apitest"
)

// describedAPI returns the validated OpenAPI document that the API serves.
func describedAPI(t *testing.T, a *API) *openapi3.T {
	t.Helper()
	r := Do(a, "GET", "/openapi.yaml", "")
	body := ReadText(t, r)
	doc, err := openapi3.NewLoader().LoadFromData([]byte(body))
	if err != nil || r.StatusCode != 200 || r.Header.Get("Content-Type") != "application/yaml" {
		t.Fatalf("%d %v: %v", r.StatusCode, r.Header, err)
	}
	if err := doc.Validate(t.Context()); err != nil {
		t.Fatalf("the document is not valid OpenAPI: %v", err)
	}
	return doc
}

func TestOpenAPIHasEveryPathAndMethod(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	methods := []string{"DELETE", "GET", "HEAD", "POST", "PUT"}
	described := map[string]string{}
	for path, item := range describedAPI(t, a).Paths.Map() {
		var names []string
		for _, m := range methods {
			if item.GetOperation(m) != nil {
				names = append(names, m)
			}
		}
		described[path] = strings.Join(names, ", ")
		if n := len(item.Operations()); n != len(names) {
			t.Errorf("%s: %d operations, of which the API knows %v", path, n, names)
		}
		// The path parameters are exactly the variables of the path.
		var variables []string
		for _, segment := range strings.Split(path, "/") {
			if strings.HasPrefix(segment, "{") {
				variables = append(variables, strings.Trim(segment, "{}"))
			}
		}
		if got := parameterNames(item.Parameters, "path"); !slices.Equal(got, slices.Sorted(slices.Values(variables))) {
			t.Errorf("%s: the parameters of the path are %v", path, got)
		}
	}
	for path, routes := range a.Router.Routes() {
		if served := strings.Join(slices.Sorted(maps.Keys(routes)), ", "); described[path] != served {
			t.Errorf("%s: the API has %s, the document %q", path, served, described[path])
		}
		delete(described, path)
	}
	if len(described) > 0 {
		t.Errorf("the API does not have %v", described)
	}
}

func parameterNames(list openapi3.Parameters, in string) []string {
	var names []string
	for _, p := range list {
		if p.Value.In == in {
			names = append(names, p.Value.Name)
		}
	}
	slices.Sort(names)
	return names
}

// declaredParams returns the sorted query parameters that the routes of a path declare.
func declaredParams(a *API, path string, methods ...string) (names []string) {
	for _, m := range methods {
		names = append(names, a.Router.Routes()[path][m].Query.Names...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestOpenAPIHasEveryParameter(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	doc := describedAPI(t, a)
	named := func(path string, methods ...string) []string {
		all := map[string]bool{}
		for _, m := range methods {
			for _, name := range parameterNames(doc.Paths.Value(path).GetOperation(m).Parameters, "query") {
				all[name] = true
			}
		}
		return slices.Sorted(maps.Keys(all))
	}
	object := declaredParams(a, "/buckets/{bucket}/keys/{key}", "GET", "PUT", "DELETE")
	for _, root := range []string{"/buckets/{bucket}", "/types/{type}/buckets/{bucket}"} {
		if got := named(root+"/keys/{key}", "GET", "PUT", "POST", "DELETE"); !slices.Equal(got, object) {
			t.Errorf("objects below %s: %v, the API has %v", root, got, object)
		}
		// A batch cannot select a sibling, and has only one format.
		if got, want := named(root+"/batch", "POST"), slices.DeleteFunc(slices.Clone(object), func(s string) bool { return s == "vtag" || s == "format" }); !slices.Equal(got, want) {
			t.Errorf("batches below %s: %v, the API has %v", root, got, want)
		}
	}
	for path, methods := range map[string][]string{
		"/buckets/{bucket}/counters/{key}":               {"GET", "POST"},
		"/types/{type}/buckets/{bucket}/datatypes/{key}": {"GET", "POST"},
		"/types/{type}/buckets/{bucket}/datatypes":       {"POST"},
		"/buckets/{bucket}/index":                        {"GET"},
		"/buckets/{bucket}/index/{field}/{term}":         {"GET"},
	} {
		for _, m := range methods {
			if got, want := named(path, m), declaredParams(a, path, m); !slices.Equal(got, want) {
				t.Errorf("%s %s: %v, the API has %v", m, path, got, want)
			}
		}
	}
	for _, path := range []string{
		"/buckets/{bucket}/keys", "/types/{type}/buckets/{bucket}/keys", "/riak/{bucket}", "/buckets", "/types/{type}/buckets", "/riak",
	} {
		// Only the legacy path of a bucket uses props. The other lists just tolerate it.
		list := slices.DeleteFunc(declaredParams(a, path, "GET"), func(name string) bool { return name == "props" && path != "/riak/{bucket}" })
		for _, m := range []string{"GET", "HEAD"} {
			if got := named(path, m); !slices.Equal(got, list) {
				t.Errorf("%s %s: %v, the API has %v", m, path, got, list)
			}
		}
	}
}

// The API accepts every enum value in the document, and rejects other values.
func TestOpenAPIEnumsMatchAPI(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	doc := describedAPI(t, a)
	object := declaredParams(a, "/buckets/{bucket}/keys/{key}", "GET", "PUT", "DELETE")
	Put(t, a, KeyPath, "v")
	registers := NewRegisterAPI(t)
	Put(t, registers.API, ConsistentKey, "v")
	for _, p := range doc.Components.Parameters {
		schema := p.Value.Schema.Value
		if p.Value.In != "query" || schema.Enum == nil || p.Value.Name == "format" || !slices.Contains(object, p.Value.Name) {
			continue
		}
		for _, word := range schema.Enum {
			server, path := a, KeyPath
			if word == "linearizable" {
				server, path = registers.API, ConsistentKey
			}
			if r := Do(server, "GET", path+"?"+p.Value.Name+"="+word.(string), ""); r.StatusCode != 200 {
				t.Errorf("%s=%s is %d", p.Value.Name, word, r.StatusCode)
			}
		}
		// An unknown value of returnbody means false.
		if r := Do(a, "GET", KeyPath+"?"+p.Value.Name+"=other", ""); r.StatusCode != 400 && p.Value.Name != "returnbody" {
			t.Errorf("%s=other is %d", p.Value.Name, r.StatusCode)
		}
	}
}

// Every JSON schema states whether it allows additional fields, so that the tests with real nodes
// can detect undocumented fields.
func TestOpenAPIHasNoOpenObject(t *testing.T) {
	doc := describedAPI(t, NewCluster(t).NewAPI(t))
	var walk func(at string, ref *openapi3.SchemaRef)
	walk = func(at string, ref *openapi3.SchemaRef) {
		if ref == nil {
			return
		}
		s := ref.Value
		if s.Type.Is("object") && s.AdditionalProperties.Has == nil && s.AdditionalProperties.Schema == nil {
			t.Errorf("%s does not say whether there are other fields", at)
		}
		for name, p := range s.Properties {
			walk(at+"."+name, p)
		}
		walk(at+"[]", s.Items)
		walk(at+".*", s.AdditionalProperties.Schema)
		for _, one := range s.AnyOf {
			walk(at, one)
		}
	}
	for name, s := range doc.Components.Schemas {
		walk(name, s)
	}
	for name, r := range doc.Components.Responses {
		media, ok := r.Value.Content["application/json"]
		if ok && media.Schema == nil {
			t.Errorf("%s is JSON without a schema", name)
		} else if ok {
			walk(name, media.Schema)
		}
	}
}

func TestV1DocumentHasEveryRouteAndParameter(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	text := ReadText(t, Do(a, "GET", "/v1/openapi.yaml", ""))
	doc, err := openapi3.NewLoader().LoadFromData([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(t.Context()); err != nil || strings.Contains(text, "X-Riak") {
		t.Fatalf("the document is invalid, or has a header of Riak: %v", err)
	}
	for path, item := range describedAPI(t, a).Paths.Map() {
		if strings.HasPrefix(path, "/riak") || strings.HasPrefix(path, "/ui") {
			continue
		}
		for method, released := range item.Operations() {
			got := parameterNames(doc.Paths.Value(strings.TrimSuffix("/v1"+path, "/")).GetOperation(method).Parameters, "query")
			for _, name := range parameterNames(released.Parameters, "query") {
				if slices.Contains(got, name) == slices.Contains([]string{"asis", "sync_on_write", "pagination_sort"}, name) {
					t.Errorf("%s /v1%s has the parameters %v, which is wrong for %s", method, path, got, name)
				}
			}
		}
	}
}

// A request may fail for another reason, but a value that the document lists must not be called invalid.
func TestV1AcceptsTheWordsOfItsDocument(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	doc, err := openapi3.NewLoader().LoadFromData([]byte(ReadText(t, Do(a, "GET", "/v1/openapi.yaml", ""))))
	if err != nil {
		t.Fatal(err)
	}
	filled := strings.NewReplacer("{type}", "sets", "{bucket}", "b", "{key}", "k", "{field}", "$key", "{term}", "k", "{from}", "a", "{to}", "z")
	tried := 0
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			for _, p := range operation.Parameters {
				if p.Value.In != "query" || !strings.Contains(path, "/buckets") {
					continue
				}
				for _, schema := range append(openapi3.SchemaRefs{p.Value.Schema}, p.Value.Schema.Value.AnyOf...) {
					for _, word := range schema.Value.Enum {
						tried++
						target := filled.Replace(path) + "?" + p.Value.Name + "=" + word.(string)
						if body := ReadText(t, Do(a, method, target, "")); strings.Contains(body, "parameter must be") {
							t.Errorf("%s %s: %s", method, target, body)
						}
					}
				}
			}
		}
	}
	if tried == 0 {
		t.Error("the document lists no value")
	}
}

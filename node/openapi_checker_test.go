package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"cartwheel/internal/testkit/nodetest"
)

// specChecker checks responses against /openapi.yaml, and records which parts of the specification
// they have covered.
type specChecker struct {
	t   *testing.T
	doc *openapi3.T
	// seenResponses has keys of the form "METHOD template status". seenHeaders has keys of the form
	// "response header", where response is a reference to a component.
	seenResponses, seenHeaders map[string]bool
}

// parsedSpecs holds each specification by its text, because parsing takes longer than most tests.
// It needs no lock, because tests with nodes never run in parallel.
var parsedSpecs = map[string]*openapi3.T{}

func newSpecChecker(t *testing.T, text string) *specChecker {
	t.Helper()
	if parsedSpecs[text] == nil {
		doc, err := openapi3.NewLoader().LoadFromData([]byte(text))
		nodetest.Must(t, err)
		parsedSpecs[text] = doc
	}
	return &specChecker{t: t, doc: parsedSpecs[text], seenResponses: map[string]bool{}, seenHeaders: map[string]bool{}}
}

// findTemplate returns the path template that matches a request's path. If several match, it
// returns the one with the fewest variables.
func (d *specChecker) findTemplate(path string) string {
	path, _, _ = strings.Cut(path, "?")
	best, fewest := "", 99
	for template := range d.doc.Paths.Map() {
		if n := strings.Count(template, "{"); n < fewest && matchesTemplate(template, path) {
			best, fewest = template, n
		}
	}
	return best
}

func matchesTemplate(template, path string) bool {
	want, got := strings.Split(template, "/"), strings.Split(path, "/")
	for i := range want {
		if len(got) != len(want) || want[i] != got[i] && !strings.HasPrefix(want[i], "{") {
			return false
		}
	}
	return true
}

// check fails the test unless the response matches the specification, and records the response as
// seen.
func (d *specChecker) check(method, path string, resp nodetest.Response) {
	d.t.Helper()
	template := d.findTemplate(path)
	name := fmt.Sprintf("%s %s %d", method, template, resp.Status)
	var spec *openapi3.ResponseRef
	if item := d.doc.Paths.Value(template); item != nil && item.GetOperation(method) != nil {
		spec = item.GetOperation(method).Responses.Value(fmt.Sprint(resp.Status))
	}
	if spec == nil {
		d.t.Errorf("%.60s %s: the document does not have %s: %.200v", method, path, name, resp)
		return
	}
	d.seenResponses[name] = true
	if err := d.checkHeaders(spec, resp); err != nil {
		d.t.Errorf("%s: %v", name, err)
	}
	if err := checkContent(spec.Value, method, resp); err != nil {
		d.t.Errorf("%s: %v", name, err)
	}
}

// genericHeaders may appear in any response without being documented.
var genericHeaders = []string{"Content-Length", "Content-Type", "Date", "Connection", "Allow", "Transfer-Encoding",
	"Content-Security-Policy", "X-Content-Type-Options", "X-Accel-Buffering",
	"Referrer-Policy", "Cache-Control", "Accept-Ranges", "X-Cartwheel-Warning", "X-Cartwheel-Isolated", "X-Cartwheel-Error-Code"}

func (d *specChecker) checkHeaders(spec *openapi3.ResponseRef, resp nodetest.Response) error {
	for name, values := range resp.Header {
		h := headerNamed(spec.Value, name)
		if h == nil && slices.Contains(genericHeaders, name) || strings.HasPrefix(name, "X-Riak-Meta-") || strings.HasPrefix(name, "X-Riak-Index-") {
			continue
		}
		if h == nil {
			return fmt.Errorf("the document does not have the header %s: %q", name, values)
		}
		if err := h.Value.Schema.Value.VisitJSON(strings.Join(values, ", "), openapi3.EnableJSONSchema2020()); err != nil {
			return fmt.Errorf("header %s: %q: %w", name, values, err)
		}
		d.seenHeaders[spec.Ref+" "+name] = true
	}
	return nil
}

func headerNamed(spec *openapi3.Response, name string) *openapi3.HeaderRef {
	for documented, h := range spec.Headers {
		if http.CanonicalHeaderKey(documented) == name {
			return h
		}
	}
	return nil
}

// schemaAndBody identifies one validation of a response's body.
type schemaAndBody struct {
	schema *openapi3.Schema
	body   string
}

// validBodies holds the validations that have passed. Many routes return the same error.
var validBodies = map[schemaAndBody]bool{}

// checkContent checks the media type of a response against the specification, and a JSON body
// against its schema.
func checkContent(spec *openapi3.Response, method string, resp nodetest.Response) error {
	if resp.Status == http.StatusNoContent || resp.Status == http.StatusNotModified || resp.Status == http.StatusPermanentRedirect && resp.Body == "" {
		return nil // Some of these have the Content-Type of the stored value.
	}
	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	media := spec.Content.Get(kind)
	if media == nil {
		return fmt.Errorf("the document does not have the content type %q", kind)
	}
	if media.Schema == nil || method == http.MethodHead {
		return nil
	}
	validation := schemaAndBody{media.Schema.Value, resp.Body}
	if validBodies[validation] {
		return nil
	}
	var values []any
	decoder := json.NewDecoder(strings.NewReader(resp.Body))
	for {
		var v any
		err := decoder.Decode(&v)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("%q is no JSON: %w", resp.Body, err)
		}
		values = append(values, v)
	}
	// Each call compiles the schema, so the lines of a stream are checked together, as one array.
	array := openapi3.NewArraySchema().WithItems(media.Schema.Value)
	if err := array.VisitJSON(values, openapi3.EnableJSONSchema2020()); err != nil {
		return fmt.Errorf("%.200q: %w", resp.Body, err)
	}
	validBodies[validation] = true
	return nil
}

// reportUnseen fails the test for each documented response or header that was never seen. except
// maps the exemptions to their reasons. Its keys have the forms "METHOD template status", "status",
// "response header" and "header".
func (d *specChecker) reportUnseen(except map[string]string) {
	for template, item := range d.doc.Paths.Map() {
		for method, op := range item.Operations() {
			for status := range op.Responses.Map() {
				if name := method + " " + template + " " + status; !d.seenResponses[name] && except[status] == "" && except[name] == "" {
					d.t.Errorf("no response matched %s", name)
				}
			}
		}
	}
	for response, r := range d.doc.Components.Responses {
		for _, header := range slices.Sorted(maps.Keys(r.Value.Headers)) {
			name := "#/components/responses/" + response + " " + http.CanonicalHeaderKey(header)
			if !d.seenHeaders[name] && except[response+" "+header] == "" && except[header] == "" {
				d.t.Errorf("no response %s had the header %s", response, header)
			}
		}
	}
}

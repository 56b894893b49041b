package tracing

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
)

// maxResponseBytes limits how much of a collector's response is read.
const maxResponseBytes = 64 << 10

// statusError is OTLP's code for a span that failed.
const statusError = 2

// These types follow OTLP's JSON encoding, which has ids in hex and 64-bit numbers as strings.
type (
	encodedSpan struct {
		Trace      string      `json:"traceId"`
		ID         string      `json:"spanId"`
		Parent     string      `json:"parentSpanId,omitempty"`
		Name       string      `json:"name"`
		Kind       int         `json:"kind"`
		Start      int64       `json:"startTimeUnixNano,string"`
		End        int64       `json:"endTimeUnixNano,string"`
		Attributes []attribute `json:"attributes,omitempty"`
		Status     struct {
			Code int `json:"code"`
		} `json:"status,omitzero"`
	}
	attribute struct {
		Key   string `json:"key"`
		Value value  `json:"value"`
	}
	value struct {
		Text string `json:"stringValue,omitempty"`
		Int  string `json:"intValue,omitempty"`
	}
)

// encodeBatch returns the JSON body of an OTLP export request for the spans.
func encodeBatch(cfg Config, batch []*Span) ([]byte, error) {
	spans := make([]encodedSpan, len(batch))
	for i, s := range batch {
		spans[i] = encodedSpan{
			Trace: s.trace.String(), ID: s.id.String(), Name: s.name, Kind: int(s.kind),
			Start: s.start.UnixNano(), End: s.end.UnixNano(), Attributes: s.attributes,
		}
		if s.parent.IsValid() {
			spans[i].Parent = s.parent.String()
		}
		if s.failed {
			spans[i].Status.Code = statusError
		}
	}
	values := map[string]string{"service.name": "cartwheel", "service.instance.id": cfg.Node, "service.version": cfg.Version}
	maps.Copy(values, cfg.Resource)
	var resource []attribute
	for _, key := range slices.Sorted(maps.Keys(values)) {
		resource = append(resource, attribute{key, value{Text: values[key]}})
	}
	type object = map[string]any
	return json.Marshal(object{"resourceSpans": []object{{
		"resource":   object{"attributes": resource},
		"scopeSpans": []object{{"scope": object{"name": "cartwheel"}, "spans": spans}},
	}}})
}

// postBatch sends one export request, and returns how many spans the collector accepted. The error
// is nil only if it accepted all of them.
func (t *Tracer) postBatch(ctx context.Context, batch []*Span) (accepted int, err error) {
	body, err := encodeBatch(t.cfg, batch)
	if err != nil {
		return 0, fmt.Errorf("encode spans: %w", err)
	}
	if t.cfg.Gzip {
		body = gzipBytes(body)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(t.cfg.Timeout, exportTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.endpoint.String(), bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("User-Agent", "cartwheel/"+t.cfg.Version)
	maps.Copy(req.Header, t.cfg.Header)
	req.Header.Set("Content-Type", "application/json")
	if t.cfg.Gzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
	if user := t.endpoint.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	// An http.Client would follow redirects, and quote the URL in its errors.
	resp, err := t.http.RoundTrip(req)
	if err != nil {
		return 0, classifyConnection(err)
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil && resp.StatusCode/100 == 2 {
		return 0, fmt.Errorf("read the response: %w", err)
	}
	accepted, err = countAccepted(len(batch), resp.StatusCode, response)
	return accepted, classifyStatus(resp, err)
}

func gzipBytes(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(data) // writing to a buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}

// countAccepted returns how many of the exported spans the collector accepted, according to the
// status and body of its response. The error is nil only if it accepted all of them.
func countAccepted(spans, status int, response []byte) (int, error) {
	if status/100 != 2 {
		return 0, fmt.Errorf("the collector responded with %d %s", status, http.StatusText(status))
	}
	var a struct {
		PartialSuccess struct {
			RejectedSpans json.Number `json:"rejectedSpans"`
		} `json:"partialSuccess"`
	}
	if len(bytes.TrimSpace(response)) > 0 && json.Unmarshal(response, &a) != nil {
		return 0, errors.New("the response is not a valid OTLP/HTTP response")
	}
	if rejected, err := a.PartialSuccess.RejectedSpans.Int64(); err == nil && rejected > 0 {
		return max(0, spans-int(rejected)), fmt.Errorf("the collector rejected %d of %d spans", rejected, spans)
	}
	return spans, nil
}

package config

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/base/certs"
)

func TestOTelVariables(t *testing.T) {
	const otlp, endpoint = "OTEL_EXPORTER_OTLP_", "OTEL_EXPORTER_OTLP_ENDPOINT=http://c.test/x/ "
	for _, c := range []struct{ file, variables, want, logged string }{
		{"", "OTEL_SERVICE_NAME=s " + otlp + "ENDPOINT=", "url= ", ""},
		{"", endpoint, "url=http://c.test/x/v1/traces share=0.01", "--traces off"},
		{"", endpoint + otlp + "TRACES_ENDPOINT=http://d.test", "url=http://d.test share", "TRACES_ENDPOINT"},
		{"traces: off", endpoint, "url= ", ""},
		{"", endpoint + "OTEL_SDK_DISABLED=TRUE", "url= ", ""},
		{"", endpoint + "OTEL_TRACES_EXPORTER=none", "url= ", ""},
		{"", endpoint + "OTEL_TRACES_EXPORTER=zipkin", "url= ", "does not include otlp"},
		{"", endpoint + otlp + "PROTOCOL=grpc", "url= ", "is grpc"},
		{"", endpoint + otlp + "PROTOCOL=http/protobuf", "protobuf=true", "enabled"},
		{"", otlp + "ENDPOINT=secret:4317", "url= ", "not an http"},
		{"traces: http://e.test", "OTEL_SDK_DISABLED=true " + otlp + "HEADERS=k=secret", "url=http://e.test share=0.01 variables=true", ""},
		{"traces: http://c.test:4318", endpoint + otlp + "PROTOCOL=grpc", "variables=true protobuf=false", ""},
		{"traces: http://e.test", endpoint + otlp + "HEADERS=k=secret", "url=http://e.test share=0.01 variables=false", "different collector"},
		{"", endpoint + "OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.5", "share=0.5", "enabled"},
		{"", endpoint + "OTEL_TRACES_SAMPLER=traceidratio OTEL_TRACES_SAMPLER_ARG=NaN", "share=0.01", "from 0 to 1"},
		{"trace-share: 0.01", endpoint + "OTEL_TRACES_SAMPLER=always_on", "share=0.01", "enabled"},
		{"", endpoint + otlp + "TIMEOUT=1500 OTEL_BSP_MAX_QUEUE_SIZE=1", "1.5s", "ignoring OTEL_BSP"},
		{"", endpoint + otlp + "CERTIFICATE=~/ca.crt", "url=http", "starts with ~"},
	} {
		cfg, logs := readConfig(t, "name: a\ndata: d\n"+c.file, strings.Fields(c.variables)...)
		tr := cfg.Traces
		got := fmt.Sprintf("url=%s share=%v variables=%v protobuf=%v %v", tr.URL, tr.Share, tr.UsesExporterVariables, tr.Protobuf, tr.Timeout)
		if !strings.Contains(got, c.want) || !strings.Contains(logs, c.logged) || c.logged == "" && logs != "" || strings.Contains(logs, "secret") {
			t.Errorf("%q with %s: got %s and the log %q; want %q and %q", c.file, c.variables, got, logs, c.want, c.logged)
		}
	}
}

func TestOTelCertificates(t *testing.T) {
	dir := t.TempDir()
	if _, err := certs.Init(dir, certs.Plan{Days: 1, Nodes: []certs.Node{{Name: "a", Hosts: []string{"a.test"}}}}); err != nil {
		t.Fatal(err)
	}
	file := func(option, name string) string {
		return "OTEL_EXPORTER_OTLP_" + option + "=" + filepath.Join(dir, "a", name)
	}
	cfg, logs := readConfig(t, "name: a\ndata: d\ntraces: https://c.test",
		file("CERTIFICATE", "ca.crt"), file("CLIENT_CERTIFICATE", "node.crt"), file("CLIENT_KEY", "node.key"))
	if c := cfg.Traces.TLS; c.RootCAs == nil || len(c.Certificates) != 1 {
		t.Errorf("the certificates were not loaded: %s", logs)
	}
}

package tracing

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"time"
)

// Config says which requests are traced, and where their spans go.
type Config struct {
	URL   string  // the collector's URL; the path defaults to /v1/traces unless ExactURL is set
	Share float64 // sampling rate for requests without a traceparent header, 0 to 1

	ExactURL bool          // do not add the default path to URL
	Protobuf bool          // encode the spans as protobuf instead of JSON
	Timeout  time.Duration // for one export request; 0 means 5 seconds
	TLS      *tls.Config   // nil trusts the system's CAs

	// UsesExporterVariables lets the SDK take headers and compression from the process's OTEL_EXPORTER_OTLP_* variables.
	UsesExporterVariables bool

	Node, Version string // the name and version of this node
	Logger        *slog.Logger
	Dial          func(ctx context.Context, network, addr string) (net.Conn, error) // nil uses TCP
}

// Validate checks the URL, if there is one, and the sampling rate. Each line of the error starts
// with the name of a setting.
func (c Config) Validate() (err error) {
	if c.URL != "" {
		_, err = c.collectorURL()
	}
	if !(c.Share >= 0 && c.Share <= 1) { // also rejects NaN
		err = errors.Join(err, fmt.Errorf("trace-share %v: use a number from 0 to 1, such as 0.01", c.Share))
	}
	return err
}

// collectorURL returns the URL to which spans are posted. Its error does not quote the URL, which
// may contain a password.
func (c Config) collectorURL() (*url.URL, error) {
	u, err := url.Parse(c.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("traces: use the URL of an OTLP/HTTP collector, such as http://127.0.0.1:4318")
	}
	if strings.Trim(u.Path, "/") == "" && !c.ExactURL {
		u.Path = "/v1/traces"
	}
	return u, nil
}

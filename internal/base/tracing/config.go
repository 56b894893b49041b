package tracing

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Config says which requests are traced, and where their spans go.
type Config struct {
	URL   string  // of the collector; without a path, /v1/traces unless ExactURL is set
	Share float64 // of the requests without a traceparent, 0 to 1

	ExactURL bool              // a URL without a path is used as it is
	Header   http.Header       // sent with every export request
	Resource map[string]string // attributes of the process, which override the default ones
	Timeout  time.Duration     // of one export request; 0 means 5 seconds
	Gzip     bool              // compress export requests
	TLS      *tls.Config       // nil trusts the system's CAs

	Node, Version string // of the process that makes the spans
	Logger        *slog.Logger
	Dial          func(ctx context.Context, network, addr string) (net.Conn, error) // nil: sockets
}

// Validate reports what is wrong with the URL, if there is one, and the share. Each line begins with a setting's name.
func (c Config) Validate() (err error) {
	if c.URL != "" {
		_, err = c.endpoint()
	}
	if !(c.Share >= 0 && c.Share <= 1) { // NaN too
		err = errors.Join(err, fmt.Errorf("trace-share %v: use a number from 0 to 1, such as 0.01", c.Share))
	}
	return err
}

// endpoint returns where spans are posted. Its error does not quote the URL, which may have a password.
func (c Config) endpoint() (*url.URL, error) {
	u, err := url.Parse(c.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("traces: use the URL of an OTLP/HTTP collector, such as http://127.0.0.1:4318")
	}
	if strings.Trim(u.Path, "/") == "" && !c.ExactURL {
		u.Path = "/v1/traces"
	}
	return u, nil
}

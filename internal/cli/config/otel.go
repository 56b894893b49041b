package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/tracing"
)

// tracesAreOff reports whether --traces disables tracing regardless of the environment.
func tracesAreOff(k flagValues) bool {
	return strings.EqualFold(strings.TrimSpace(k.String("traces")), "off")
}

// otelEnv reads the standard variables of OpenTelemetry. A platform often sets them for all its programs, so an unusable
// variable causes a warning and never stops the node. Warnings do not quote values, which may be secret.
// The SDK reads the variables for headers, compression and the resource itself.
type otelEnv struct {
	variables map[string]string // omits empty variables, which count as unset
	log       *slog.Logger
}

// withOTel completes the tracing settings from the OTEL_* variables in environment, which can also
// enable tracing. The node's own settings take precedence; shareIsSet says whether they include the
// sampling rate. It logs a warning for each variable that it cannot use.
func withOTel(c tracing.Config, shareIsSet bool, environment []string, log *slog.Logger) tracing.Config {
	o := otelEnv{map[string]string{}, log}
	for _, variable := range environment {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") && strings.TrimSpace(value) != "" {
			o.variables[name] = strings.TrimSpace(value)
		}
	}
	name, endpoint := o.collectorURL()
	if c.URL == "" {
		if endpoint == "" || !o.isEnabled(name, endpoint) {
			return c
		}
		c.URL, c.ExactURL = endpoint, true
		log.Info("tracing is enabled by " + name + "; use --traces off to disable it")
	}
	if endpoint == "" || hostOf(endpoint) == hostOf(c.URL) {
		o.readExporter(&c)
	} else { // the headers may contain the credentials for another collector
		log.Warn("ignoring the OTEL_EXPORTER_OTLP_* variables, because --traces names a different collector than " + name)
	}
	if !shareIsSet {
		c.Share = o.samplingRate(c.Share)
	}
	for _, name := range slices.Sorted(maps.Keys(o.variables)) {
		if unsupportedOTel.MatchString(name) {
			o.warnIgnored(name, "Cartwheel does not support it")
		}
	}
	return c
}

var unsupportedOTel = regexp.MustCompile(`^OTEL_(BSP_|PROPAGATORS$|(EXPERIMENTAL_)?CONFIG_FILE$)`)

func (o otelEnv) warnIgnored(name, reason string) { o.log.Warn("ignoring " + name + ": " + reason) }

// exporterOption returns the name and value of the variable OTEL_EXPORTER_OTLP_TRACES_suffix or, if
// that is not set, of OTEL_EXPORTER_OTLP_suffix.
func (o otelEnv) exporterOption(suffix string) (name, value string) {
	if name = "OTEL_EXPORTER_OTLP_TRACES_" + suffix; o.variables[name] == "" {
		name = "OTEL_EXPORTER_OTLP_" + suffix
	}
	return name, o.variables[name]
}

// collectorURL returns the name of the variable that sets the collector, and the URL to which
// traces are sent, which is "" if no variable is set. It appends v1/traces to the base URL in
// OTEL_EXPORTER_OTLP_ENDPOINT.
func (o otelEnv) collectorURL() (name, endpoint string) {
	name, endpoint = o.exporterOption("ENDPOINT")
	if u, err := url.Parse(endpoint); err == nil && u.Host != "" && name == "OTEL_EXPORTER_OTLP_ENDPOINT" {
		endpoint = u.JoinPath("v1/traces").String()
	}
	return name, endpoint
}

// hostOf returns the lower-case host name of a URL or of a host:port address, without the port.
func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" {
		u = &url.URL{Host: endpoint} // a gRPC endpoint may have no scheme
	}
	return strings.ToLower(u.Hostname())
}

// isEnabled reports whether the variables ask for traces in a form that the node can send. It logs
// a warning if they ask for another form. name and endpoint are the results of collectorURL.
func (o otelEnv) isEnabled(name, endpoint string) bool {
	word := func(name string) string { return strings.ToLower(o.variables[name]) }
	exporters := strings.Split(strings.ReplaceAll(cmp.Or(word("OTEL_TRACES_EXPORTER"), "otlp"), " ", ""), ",")
	protocol, _ := o.exporterOption("PROTOCOL")
	switch {
	case word("OTEL_SDK_DISABLED") == "true" || word("OTEL_TRACES_EXPORTER") == "none" || word("OTEL_TRACES_SAMPLER") == "always_off":
	case !slices.Contains(exporters, "otlp"):
		o.log.Warn("tracing is off, because OTEL_TRACES_EXPORTER does not include otlp, the only supported exporter")
	case word(protocol) == "grpc":
		o.log.Warn("tracing is off, because " + protocol + " is grpc, which is not supported; " +
			"set --traces to the collector's OTLP/HTTP address, which usually has port 4318")
	case tracing.Config{URL: endpoint}.Validate() != nil:
		o.log.Warn("tracing is off, because " + name + " is not an http:// or https:// URL")
	default:
		return true
	}
	return false
}

// readExporter applies the exporter's variables to c. It skips an invalid value with a warning.
func (o otelEnv) readExporter(c *tracing.Config) {
	c.UsesExporterVariables = true

	_, protocol := o.exporterOption("PROTOCOL")
	c.Protobuf = strings.EqualFold(protocol, "http/protobuf")

	if name, value := o.exporterOption("TIMEOUT"); value != "" {
		if ms, err := strconv.ParseInt(value, 10, 32); err != nil || ms < 0 {
			o.warnIgnored(name, "use a number of milliseconds")
		} else {
			c.Timeout = cmp.Or(time.Duration(ms)*time.Millisecond, time.Hour) // 0 means no limit, and the tracer has its own
		}
	}
	c.TLS = o.tlsConfig()
}

// tlsConfig loads the CA and the client certificate that the variables name for the connection to
// the collector. It skips an unusable file with a warning.
func (o otelEnv) tlsConfig() *tls.Config {
	config := &tls.Config{}
	if name, file := o.exporterOption("CERTIFICATE"); file != "" {
		if authorities, err := certs.ReadCertificates(file); err != nil {
			o.warnIgnored(name, cmp.Or(CheckPath("file", file), err).Error())
		} else {
			config.RootCAs = certs.Bundle{Authorities: authorities}.Pool()
		}
	}
	name, certificate := o.exporterOption("CLIENT_CERTIFICATE")
	keyName, key := o.exporterOption("CLIENT_KEY")
	if certificate == "" && key == "" {
		return config
	}
	pair, err := certs.ReadKeyPair(certificate, key)
	if certificate == "" || key == "" {
		err = errors.New("set both variables")
	}
	if err != nil {
		o.warnIgnored(name+" and "+keyName, cmp.Or(CheckPath("file", certificate), CheckPath("file", key), err).Error())
	} else {
		config.Certificates = []tls.Certificate{pair.Certificate()}
	}
	return config
}

// samplingRate returns the sampling rate of OTEL_TRACES_SAMPLER, or the given default.
func (o otelEnv) samplingRate(defaultRate float64) float64 {
	const sampler, argument = "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"
	switch strings.TrimPrefix(strings.ToLower(o.variables[sampler]), "parentbased_") {
	case "":
	case "always_on":
		return 1
	case "always_off":
		return 0
	case "traceidratio":
		if share, err := strconv.ParseFloat(cmp.Or(o.variables[argument], "1"), 64); err == nil && share >= 0 && share <= 1 {
			return share
		}
		o.warnIgnored(argument, fmt.Sprintf("use a number from 0 to 1; the sampling rate stays %v", defaultRate))
	default:
		o.warnIgnored(sampler, "use parentbased_traceidratio, parentbased_always_on or parentbased_always_off")
	}
	return defaultRate
}

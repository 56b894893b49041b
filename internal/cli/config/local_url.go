package config

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"

	"cartwheel/internal/base/certs"
	"cartwheel/node"
)

// LocalURL returns the URL at which a node can be reached from its own machine. args are the arguments of its "serve" command,
// environment has the format of os.Environ, and dir is the node's working directory.
func LocalURL(args, environment []string, dir string) (*url.URL, error) {
	settings, err := readProcessSettings(args, environment, dir)
	if err != nil {
		return nil, err
	}

	host, port, err := net.SplitHostPort(settings.String("http"))
	if err != nil {
		return nil, fmt.Errorf("read --http: %w", err)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1" // A listener on [::] accepts IPv4 too, and a container may lack ::1.
	}

	mode, err := certs.ParseMode(settings.String("tls"))
	if err != nil {
		return nil, err
	}
	scheme := "https"
	if cfg := (node.Config{TLS: mode, Certs: settings.String("certs")}); cfg.WithDefaults().TLS == certs.Plain {
		scheme = "http"
	}
	return &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, port)}, nil
}

// readProcessSettings combines the flags, the environment and the configuration file of another process.
func readProcessSettings(args, environment []string, dir string) (flagValues, error) {
	f := newFlags()
	f.SetOutput(io.Discard)
	f.ParseErrorsAllowlist.UnknownFlags = true // These are the flags that all commands share.
	settings := flagValues{f}
	if err := f.Parse(args); err != nil {
		return settings, err
	}

	inEnvironment, _, err := readEnvironment(environment)
	if err != nil {
		return settings, err
	}
	if err := inEnvironment.applyTo(f, origins{}); err != nil {
		return settings, err
	}

	if path := settings.String("config"); path != "" && !filepath.IsAbs(path) {
		if err := f.Set("config", filepath.Join(dir, path)); err != nil {
			return settings, err
		}
	}
	_, _, err = readLayers(f, nil)
	return settings, err
}

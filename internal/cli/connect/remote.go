// Package connect creates clients for the cluster that the global flags and the environment select. It handles
// endpoints, TLS certificates and tokens.
package connect

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/client"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/server/auth"
)

// Remote is the cluster that the global flags name.
type Remote struct {
	Endpoints   []string
	files       credentialFiles
	credentials func() (credentials, error) // reads the files once: they may be pipes
	warn        func(text string)
}

// NewRemote adds the connection flags to flags, and returns the Remote that they configure. The Remote passes warnings
// from nodes, and warnings about the client certificate, to warn.
func NewRemote(flags *pflag.FlagSet, warn func(text string)) *Remote {
	r := &Remote{warn: warn}
	r.credentials = sync.OnceValues(func() (credentials, error) {
		found, err := r.files.read()
		found.warnOfClientCertificate(warn)
		return found, err
	})
	flags.StringSliceVar(&r.Endpoints, "endpoint", defaultEndpoints(),
		"comma-separated `URLs` of the nodes to connect to (environment: "+config.EndpointVariable+")")
	// The help shows the built-in default, even if the environment overrides it.
	flags.Lookup("endpoint").DefValue = client.DefaultEndpoint
	r.files.addFlags(flags)
	return r
}

// Prepare must be called after the flags have been parsed and before cmd runs. It reduces a URL of the web console, as
// copied from a browser, to the node's URL. It returns a usage error if cmd starts nodes but was given client credentials.
func (r *Remote) Prepare(cmd *cobra.Command) error {
	for i, e := range r.Endpoints {
		e, _, _ = strings.Cut(e, "/#")
		r.Endpoints[i] = strings.TrimSuffix(strings.TrimSuffix(e, "/"), "/ui")
	}
	return r.files.rejectForServers(cmd)
}

// WithEndpoints returns the same cluster at other endpoints.
func (r *Remote) WithEndpoints(endpoints []string) *Remote {
	return &Remote{Endpoints: endpoints, credentials: r.credentials, warn: r.warn}
}

// ClientConfig returns where the cluster is and how to get in. An endpoint without a scheme gets https if an authority or a
// certificate was named.
func (r *Remote) ClientConfig() (client.Config, error) {
	found, err := r.credentials()
	if err != nil {
		return client.Config{}, exit.Usagef("%s", auth.Redact(err.Error())) // a token may stand in place of its file's name
	}
	cfg, scheme := client.Config{TLS: found.tls, Token: found.token}, "http://"
	if found.tls != nil {
		scheme = "https://"
	}
	for _, e := range r.Endpoints {
		if e = strings.TrimSpace(e); e != "" && !strings.Contains(e, "://") {
			e = scheme + e
		}
		cfg.Endpoints = append(cfg.Endpoints, e)
	}
	return cfg, nil
}

// WithClient calls do with a client of the cluster, and returns its error.
func (r *Remote) WithClient(do func(*client.Client) error) error {
	c, err := r.NewClient()
	if err != nil {
		return err
	}
	defer c.Close()
	return do(c)
}

// hedgeAfter is how long a command waits for one node before it asks another one as well. People notice more, and
// to read twice now and then costs little.
const hedgeAfter = 300 * time.Millisecond

// NewClient returns a client of the cluster; the caller closes it.
func (r *Remote) NewClient() (*client.Client, error) {
	cfg, err := r.ClientConfig()
	if err != nil {
		return nil, err
	}
	cfg.GiveUpSilent, cfg.HedgeAfter, cfg.Warned = true, hedgeAfter, r.warn
	c, err := client.New(cfg)
	if err != nil {
		return nil, exit.Usagef("%v", errmsg.Plain(err))
	}
	return c, nil
}

// CheckReachable fails if no endpoint answers at all: the load would repeat its first lines in vain. Any answer will do, as the load
// finds all other faults itself.
func (r *Remote) CheckReachable(ctx context.Context) error {
	cfg, err := r.ClientConfig()
	if err != nil {
		return err
	}
	cfg.Retries = len(cfg.Endpoints) // so that each endpoint gets an attempt
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.GetJSON(ctx, "/ping", nil, new(any))
	if _, answered := errors.AsType[*client.StatusError](err); !answered && errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return nil
}

// GetJSON reads one of the cluster's JSON resources.
func (r *Remote) GetJSON(cmd *cobra.Command, path string, query map[string][]string, v any) error {
	return r.WithClient(func(c *client.Client) error { return c.GetJSON(cmd.Context(), path, query, v) })
}

func defaultEndpoints() []string {
	if v := os.Getenv(config.EndpointVariable); v != "" {
		return strings.Split(v, ",")
	}
	return []string{strings.TrimPrefix(client.DefaultEndpoint, "http://")} // remote.config chooses the scheme
}

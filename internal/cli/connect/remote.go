// Package connect creates clients for the cluster that the global flags and the environment select. It handles
// endpoints, TLS certificates and tokens.
package connect

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/client"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/server/auth"
)

// Remote describes how to connect to the cluster that the global flags select.
type Remote struct {
	Endpoints   []string
	files       credentialFiles
	credentials func() (credentials, error) // reads the files only once, because they may be pipes
	warn        func(text string)
	sessionFile string // the value of --session
	ringAware   bool   // the value of --ring-aware, if the running command has that flag
	guessErr    error  // why the command must not connect to the default endpoint

	isIncomplete atomic.Bool // see CheckComplete
}

// NewRemote adds the connection flags to flags, and returns the Remote that they configure. The Remote passes warnings
// from nodes, and warnings about the client certificate, to warn. It passes each warning once, and one at a time.
func NewRemote(flags *pflag.FlagSet, warn func(text string)) *Remote {
	r := &Remote{warn: withoutRepeats(warn)}
	r.credentials = sync.OnceValues(func() (credentials, error) {
		creds, err := r.files.read()
		creds.warnOfClientCertificate(warn)
		return creds, err
	})
	flags.StringSliceVar(&r.Endpoints, "endpoint", defaultEndpoints(),
		"comma-separated `URLs` of the nodes to connect to (environment: "+config.EndpointVariable+")")
	// The help shows the built-in default, even if the environment overrides it.
	flags.Lookup("endpoint").DefValue = client.DefaultEndpoint
	r.files.addFlags(flags)
	return r
}

// maxWarnings limits the number of different warnings that a command remembers.
const maxWarnings = 100

// withoutRepeats returns a function that passes each text to warn only once, and that is safe for concurrent use.
func withoutRepeats(warn func(text string)) func(text string) {
	var mu sync.Mutex
	seen := map[string]bool{}
	return func(text string) {
		mu.Lock()
		defer mu.Unlock()
		if seen[text] {
			return
		}
		if len(seen) == maxWarnings {
			clear(seen)
		}
		seen[text] = true
		warn(text)
	}
}

// Prepare must be called after the flags have been parsed and before cmd runs. It reduces a URL of the web console, as
// copied from a browser, to the node's URL. It returns a usage error if cmd starts nodes but was given client credentials.
func (r *Remote) Prepare(cmd *cobra.Command) error {
	for i, e := range r.Endpoints {
		e, _, _ = strings.Cut(e, "/#")
		r.Endpoints[i] = strings.TrimSuffix(strings.TrimSuffix(e, "/"), "/ui")
	}
	r.ringAware, _ = cmd.Flags().GetBool(ringAwareFlag) // The error means that the command has no such flag.
	if !cmd.Flags().Changed("endpoint") && os.Getenv(config.EndpointVariable) == "" {
		r.guessErr = checkEndpointGuesses(os.Environ())
	}
	return r.files.rejectForServers(cmd)
}

const ringAwareFlag = "ring-aware"

// AddRingAwareFlag adds --ring-aware to the flags of a command that sends many requests through NewClient or WithClient.
func AddRingAwareFlag(flags *pflag.FlagSet) {
	flags.Bool(ringAwareFlag, true, "send records straight to the nodes that own their keys, if those nodes are reachable; false uses only --endpoint")
}

// WithEndpoints returns a Remote with the same credentials and different endpoints.
func (r *Remote) WithEndpoints(endpoints []string) *Remote {
	return &Remote{Endpoints: endpoints, credentials: r.credentials, warn: r.warn}
}

// ClientConfig returns the endpoints and credentials as a client configuration, or a usage error if
// the endpoints are ambiguous or the credentials cannot be read. An endpoint without a scheme uses https
// if a CA or a client certificate was given, and http otherwise.
func (r *Remote) ClientConfig() (client.Config, error) {
	if r.guessErr != nil {
		return client.Config{}, exit.UsageError(r.guessErr)
	}

	creds, err := r.credentials()
	if err != nil {
		// a token may have been pasted in place of its file name
		return client.Config{}, exit.Usagef("%s", auth.Redact(err.Error()))
	}
	cfg, scheme := client.Config{TLS: creds.tls, Token: creds.token}, "http://"
	if creds.tls != nil {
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

// WithClient creates a client, calls do with it, closes the client, and returns the error of do.
func (r *Remote) WithClient(do func(*client.Client) error) error {
	c, err := r.NewClient()
	if err != nil {
		return err
	}
	defer c.Close()
	if r.sessionFile != "" {
		return inSession(c, r.sessionFile, do)
	}
	return do(c)
}

// hedgeAfter is how long a command waits for one node before it also sends the request to another
// node. Users notice a longer delay, and an occasional duplicate read is cheap.
const hedgeAfter = 300 * time.Millisecond

// NewClient returns a client for the cluster, which also tries another node when one is slow or
// unresponsive. The caller must close it.
func (r *Remote) NewClient() (*client.Client, error) {
	cfg, err := r.ClientConfig()
	if err != nil {
		return nil, err
	}
	cfg.GiveUpSilent, cfg.HedgeAfter, cfg.OnWarning, cfg.RingAware = true, hedgeAfter, r.reportWarning, r.ringAware
	c, err := client.New(cfg)
	if err != nil {
		return nil, exit.Usagef("%v", errmsg.Plain(err))
	}
	return c, nil
}

// CheckReachable returns an error if no endpoint responds at all, so that a long job fails at once
// instead of retrying. Any response counts, including an error status, because the job reports
// other failures itself.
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
	if _, responded := errors.AsType[*client.StatusError](err); !responded && errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return nil
}

// GetJSON requests path from a node and decodes the JSON response into v.
func (r *Remote) GetJSON(cmd *cobra.Command, path string, query map[string][]string, v any) error {
	return r.WithClient(func(c *client.Client) error { return c.GetJSON(cmd.Context(), path, query, v) })
}

// defaultEndpoints returns the endpoints from the environment, or otherwise the built-in default.
func defaultEndpoints() []string {
	if v := os.Getenv(config.EndpointVariable); v != "" {
		return strings.Split(v, ",")
	}
	return []string{strings.TrimPrefix(client.DefaultEndpoint, "http://")} // ClientConfig chooses the scheme
}

// Run returns the RunE function of a command that does all its work with a client.
func (r *Remote) Run(do func(*cobra.Command, []string, *client.Client) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return r.WithClient(func(c *client.Client) error { return do(cmd, args, c) })
	}
}

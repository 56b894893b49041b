package main

import (
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/server/auth"
)

// remote is the cluster that the global flags name.
type remote struct {
	endpoints   []string
	credentials func() (credentials, error) // reads the files once: they may be pipes
	warned      func(text string)
}

// at returns the same cluster at other endpoints.
func (r *remote) at(endpoints []string) *remote {
	return &remote{endpoints: endpoints, credentials: r.credentials, warned: r.warned}
}

// config returns where the cluster is and how to get in. An endpoint without a scheme gets https if an authority or a
// certificate was named.
func (r *remote) config() (client.Config, error) {
	found, err := r.credentials()
	if err != nil {
		return client.Config{}, usagef("%s", auth.Redact(err.Error())) // a token may stand in place of its file's name
	}
	cfg, scheme := client.Config{TLS: found.tls, Token: found.token}, "http://"
	if found.tls != nil {
		scheme = "https://"
	}
	for _, e := range r.endpoints {
		if e = strings.TrimSpace(e); e != "" && !strings.Contains(e, "://") {
			e = scheme + e
		}
		cfg.Endpoints = append(cfg.Endpoints, e)
	}
	return cfg, nil
}

// with calls do with a client of the cluster, and returns its error.
func (r *remote) with(do func(*client.Client) error) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	defer c.Close()
	return do(c)
}

// hedgeAfter is how long a command waits for one node before it asks another one as well. People notice more, and
// to read twice now and then costs little.
const hedgeAfter = 300 * time.Millisecond

// client returns a client of the cluster; the caller closes it.
func (r *remote) client() (*client.Client, error) {
	cfg, err := r.config()
	if err != nil {
		return nil, err
	}
	cfg.GiveUpSilent, cfg.HedgeAfter, cfg.Warned = true, hedgeAfter, r.warned
	c, err := client.New(cfg)
	if err != nil {
		return nil, usagef("%v", plain(err))
	}
	return c, nil
}

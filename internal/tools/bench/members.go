package bench

import (
	"context"
	"net"
	"net/http"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/result"
)

// node is a target, or another member at its advertised address. From this machine, an advertised address may lead to
// a different server, which must not receive the token.
type node struct {
	result.Node
	// member, if not nil, must identify itself on each new connection.
	member *client.RouteMember
}

func (c Config) targetNodes() (nodes []node) {
	for _, url := range c.Targets {
		nodes = append(nodes, node{Node: result.Node{URL: url}})
	}
	return nodes
}

func (c Config) memberNode(m client.RouteMember) node {
	return node{Node: result.Node{Name: m.Name, URL: c.bucketAccess(nil, "").URL(m.HTTP)}, member: &m}
}

// advertisedNodes returns the members of a cluster that the survey may contact.
func (c Config) advertisedNodes(ctx context.Context, status *client.Cluster) (nodes []node) {
	if c.TargetsOnly {
		return nil
	}
	if c.Token == "" {
		// A request for the status reveals nothing, and its response identifies the node.
		for _, m := range status.Members {
			if m.HTTP != "" {
				nodes = append(nodes, node{Node: result.Node{Name: m.Name, URL: c.bucketAccess(nil, "").URL(m.HTTP)}})
			}
		}
		return nodes
	}
	routes, err := c.fetchRoutes(ctx)
	if err != nil {
		return nil // No member can be identified, but the run needs only the targets.
	}
	for _, m := range routes.Members {
		if m.HTTP != "" {
			nodes = append(nodes, c.memberNode(m))
		}
	}
	return nodes
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// newClient is like [client.New], but uses c.dial if that is set.
func (c Config) newClient(cfg client.Config) (*client.Client, error) {
	cfg.OnWarning = func(string) {} // A logged warning would garble the progress display.
	if c.dial != nil && cfg.HTTPClient == nil {
		cfg.HTTPClient = &http.Client{Transport: &http.Transport{DialContext: c.dial}}
	}
	return client.New(cfg)
}

// fetchRoutes reads the routing table from one of the targets.
func (c Config) fetchRoutes(ctx context.Context) (*client.Routes, error) {
	api, err := c.newClient(client.Config{Endpoints: c.Targets, TLS: c.TLS, Token: c.Token, Timeout: statusTimeout})
	if err != nil {
		return nil, err
	}
	defer api.Close()
	return api.Routes(ctx)
}

// newHTTPClient returns a client for requests to n that are not measured. The caller closes its idle connections.
func (c Config) newHTTPClient(n node) *http.Client {
	c.Timeout = statusTimeout
	if n.member != nil {
		return c.bucketAccess(nil, "").MemberHTTPClient(*n.member)
	}
	return c.bucketAccess(nil, "").HTTPClient()
}

// newNodeClient returns an API client that contacts only n and never retries, and a function that closes the client.
// It fails if the token would travel to another machine without TLS.
func (c Config) newNodeClient(n node) (api *client.Client, closeClient func(), err error) {
	cfg := client.Config{Endpoints: []string{n.URL}, TLS: c.TLS, Token: c.Token, Retries: -1, Timeout: statusTimeout}
	if n.member != nil {
		cfg.TLS, cfg.HTTPClient = nil, c.newHTTPClient(n)
	}
	if api, err = c.newClient(cfg); err != nil {
		return nil, nil, err
	}
	return api, func() {
		api.Close()
		if cfg.HTTPClient != nil {
			cfg.HTTPClient.CloseIdleConnections()
		}
	}, nil
}

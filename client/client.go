package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"cartwheel/client/internal/synchttp"
)

// The defaults of [Config].
const (
	// DefaultEndpoint is the address of a node that runs on the local host with default settings.
	DefaultEndpoint = "http://127.0.0.1:8098"

	defaultTimeout  = 15 * time.Second
	defaultRetries  = 3
	defaultCooldown = 5 * time.Second
)

// The limits of the default transport.
const (
	// maxIdlePerEndpoint lets this many concurrent callers reuse their connections. With the
	// default of net/http, which is 2, a busy client would spend most of its time connecting.
	maxIdlePerEndpoint = 1024
	idleTimeout        = 90 * time.Second
	// dialTimeout is short, because failing over to another endpoint is usually faster than
	// waiting.
	dialTimeout = 3 * time.Second
	// continueTimeout is how long a large request waits for "100 Continue" before it sends its body
	// anyway.
	continueTimeout = time.Second
)

// Config configures a [Client]. The zero value connects to a single node at [DefaultEndpoint].
type Config struct {
	// Endpoints are the base URLs of nodes, such as "http://10.0.0.1:8098". The default scheme is
	// http. Any node can serve any request, so list several nodes for failover. If Endpoints is
	// empty, the client uses [DefaultEndpoint].
	Endpoints []string
	// HTTPClient sends the requests. If it is nil, the client uses its own connection pools, which suit many concurrent
	// callers and need less CPU time than net/http. A custom HTTPClient should not set its own Timeout. If its
	// transport sets MaxConnsPerHost, liveness probes use an additional connection.
	HTTPClient *http.Client
	// TLS configures https endpoints: the trusted CAs, the server name and the client certificate.
	// [New] copies it. If it is nil, the system's CAs are trusted. TLS cannot be combined with
	// HTTPClient.
	TLS *tls.Config
	// Token is sent as a bearer token with every request. To protect the token, [New] then requires
	// https for every endpoint that is not on the local host.
	Token string
	// AllowInsecureToken lets the client send Token over plain HTTP to any host. Set it only if the network itself is encrypted.
	AllowInsecureToken bool
	// Timeout is the time limit of one attempt. The client sends the limit to the server, and waits
	// two more seconds for the server's response. The default is 15 seconds, or a minute for writing a
	// value above 1 MiB. To limit a whole call including its retries, use a context with a deadline.
	Timeout time.Duration
	// Retries is the maximum number of attempts after the first. The default is 3, and a negative
	// number disables retries, including the speculative retry of a late request.
	Retries int
	// Cooldown is how long the client prefers other endpoints after an endpoint has failed or
	// proved slow, before it probes that endpoint. The default is 5 seconds. After a server error
	// such as a missed quorum, the cooldown lasts at most 2 seconds.
	Cooldown time.Duration
	// GiveUpSilent makes a call fail with [ErrUnreachable] as soon as all endpoints have proved
	// unresponsive, which takes two seconds for each endpoint. This suits interactive programs. By
	// default, the attempt at the last endpoint then waits for its full timeout.
	GiveUpSilent bool
	// HedgeAfter enables hedged reads. If a Get, Head or GetJSON has waited this long for one
	// endpoint, the client also sends it to a second endpoint. It uses the first response and
	// cancels the other request. An endpoint that is overtaken three times in a row enters a
	// cooldown. The default is 0, with which late reads get speculative retries instead. Unlike
	// those, hedged reads have no budget.
	//
	// A good value is the 95th percentile of the read latency. About one read in twenty is then
	// sent twice, and a slow node adds at most that delay to a read.
	HedgeAfter time.Duration
	// RingAware makes the client learn the ring from its endpoints, and send each request for a key
	// straight to an owner of that key, which saves a network hop in a cluster with more than N
	// nodes. The client then also connects to the addresses that the members advertise. A custom
	// HTTPClient must use an *http.Transport. See "Ring-aware routing" in the package comment.
	RingAware bool
	// OnWarning receives the warning of any response. If it is nil, the default logger of log/slog does. A node
	// warns of a request that is probably a mistake, and of a result that may be outdated.
	// OnWarning runs before the call returns, so concurrent calls run it concurrently.
	OnWarning func(text string)
	// OnLocalScan, if not nil, receives the zone of each response to a list, query or feed that has [ScopeLocal]. It runs like OnWarning.
	OnLocalScan func(zone string)
	// Warned is like OnWarning, but receives only the warnings about successful changes of properties.
	Warned func(text string)
}

// withDefaults returns a copy of c in which unset fields have their default values. The default of Timeout depends on the call.
func (c Config) withDefaults() Config {
	if len(c.Endpoints) == 0 {
		c.Endpoints = []string{DefaultEndpoint}
	}
	c.Retries = cmp.Or(c.Retries, defaultRetries)
	c.Cooldown = cmp.Or(c.Cooldown, defaultCooldown)
	return c
}

// Client is a client for one cluster. It is safe for concurrent use. Create it with [New], and call
// [Client.Close] when it is no longer needed.
type Client struct {
	cfg          Config
	pools        map[string]*synchttp.Pool // by base URL; empty with Config.HTTPClient
	http         *http.Client              // sends streams, and the requests that no pool supports
	pingClient   *http.Client              // replaces http for GET /ping; the same unless http limits its connections
	ownTransport *http.Transport           // the transport that New created and Close cleans up, or nil
	endpoints    *endpointPool
	names        *endpointNames // nil with Config.HTTPClient
	verifiedAt   sync.Map       // maps a base URL to the time.Time at which pingsLikeNode last succeeded
	router       *router        // nil without Config.RingAware
	session      *tokenStore    // nil unless the client belongs to a Session
	counters     *checkedCounters

	usesRiakPaths bool // see RiakAPI
}

// Format implements [fmt.Formatter]. It prints only the endpoints, so that no log contains the token.
func (c *Client) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "client.Client%v", c.endpoints.baseURLs)
}

// New returns a client for the cluster at cfg.Endpoints. It opens no connections, so it succeeds
// even if the cluster is down. If cfg is invalid, the error lists all of its problems.
func New(cfg Config) (*Client, error) {
	cfg = cfg.withDefaults()
	var problems []error
	bases := make([]string, 0, len(cfg.Endpoints))
	for _, e := range cfg.Endpoints {
		base, err := parseEndpoint(e)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		bases = append(bases, base)
	}
	if cfg.Timeout < 0 {
		problems = append(problems, fmt.Errorf("client: the timeout %v is negative", cfg.Timeout))
	}
	if cfg.Cooldown < 0 {
		problems = append(problems, fmt.Errorf("client: the cooldown %v is negative", cfg.Cooldown))
	}
	if cfg.HedgeAfter < 0 {
		problems = append(problems, fmt.Errorf("client: the delay for hedged reads (%v) is negative", cfg.HedgeAfter))
	}
	if cfg.TLS != nil && cfg.HTTPClient != nil {
		problems = append(problems, errors.New("client: Config.TLS cannot be combined with Config.HTTPClient; "+
			"configure TLS in the transport of HTTPClient instead"))
	}
	if cfg.RingAware && cfg.HTTPClient != nil {
		if _, ok := baseTransport(cfg.HTTPClient); !ok {
			problems = append(problems, errors.New("client: Config.RingAware needs an HTTPClient whose transport is an *http.Transport, "+
				"because the client checks each new connection to a member"))
		}
	}
	problems = append(problems, checkToken(cfg, bases)...)
	if err := errors.Join(problems...); err != nil {
		return nil, err
	}
	c := newClient(cfg, cfg.HTTPClient, bases)
	if cfg.RingAware {
		c.router = newRouter(c)
	}
	return c, nil
}

// newClient returns a client for the given base URLs, which is not ring-aware. If httpClient is nil, the client gets its own.
func newClient(cfg Config, httpClient *http.Client, bases []string) *Client {
	c := &Client{cfg: cfg, http: httpClient, pools: map[string]*synchttp.Pool{}, counters: new(checkedCounters)}
	c.endpoints = newEndpointPool(bases, cfg.Cooldown, c.probe)
	c.endpoints.watchRequests = len(bases) > 1 || cfg.GiveUpSilent
	if c.http == nil {
		c.names = newEndpointNames(bases, nil, http.ProxyFromEnvironment)
		c.ownTransport = newTransport(cfg.TLS)
		c.ownTransport.DialContext = c.names.dialer(c.ownTransport.DialContext)
		c.http = &http.Client{Transport: c.ownTransport, CheckRedirect: doNotFollowRedirects}
		for _, base := range bases {
			c.pools[base] = synchttp.NewPool(base, c.ownTransport, nil)
		}
	}
	c.pingClient = c.http
	if t, ok := c.http.Transport.(*http.Transport); ok && t.MaxConnsPerHost > 0 {
		// Probes need their own transport. If slow requests occupied all connections, a probe would
		// queue behind them, and the endpoint would appear unresponsive.
		c.ownTransport = t.Clone()
		c.ownTransport.MaxConnsPerHost = 0
		pings := *c.http
		pings.Transport = c.ownTransport
		c.pingClient = &pings
	}
	return c
}

// RiakAPI returns a client that uses only Riak's paths, for Riak itself and for tools that copy data between the two
// stores. It shares the connections of c, so close only one of the two clients.
//
// On those paths, a put without a context needs AddSibling, a key that was never written has no context, and a counter
// without a bucket type is one of Riak's counters. An option without effect causes a warning instead of an error.
// Riak ignores request ids, so disable [Config.Retries] before you write to Riak.
func (c *Client) RiakAPI() *Client {
	riak := c.derive()
	riak.usesRiakPaths = true
	return riak
}

// derive returns a client that shares the connections and the state of c.
func (c *Client) derive() *Client {
	return &Client{
		cfg: c.cfg, pools: c.pools, http: c.http, pingClient: c.pingClient, ownTransport: c.ownTransport, endpoints: c.endpoints,
		names: c.names, router: c.router, session: c.session, counters: c.counters, usesRiakPaths: c.usesRiakPaths,
	}
}

// Close stops the liveness probes and the refresh of the ring, and closes the idle connections that
// the client owns. It does not interrupt calls that are in flight. Close may be called more than once.
func (c *Client) Close() {
	c.router.close()
	c.endpoints.close()
	for _, pool := range c.pools {
		pool.Close()
	}
	if c.ownTransport != nil {
		c.ownTransport.CloseIdleConnections()
	}
	c.names.close()
}

// newTransport returns the default transport. Transparent decompression is disabled, so that values
// arrive exactly as they were stored.
func newTransport(tlsConfig *tls.Config) *http.Transport {
	dialer := &net.Dialer{KeepAlive: 30 * time.Second}
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		MaxIdleConns:          0, // only the limit per endpoint applies
		MaxIdleConnsPerHost:   maxIdlePerEndpoint,
		IdleConnTimeout:       idleTimeout,
		TLSHandshakeTimeout:   dialTimeout,
		ExpectContinueTimeout: continueTimeout,
		DisableCompression:    true,
		TLSClientConfig:       tlsConfig.Clone(), // the clone of nil is nil
	}
}

// checkToken returns an error if the token is not a valid header value, and otherwise one error for
// each remote endpoint that would receive the token unencrypted.
func checkToken(cfg Config, bases []string) []error {
	if cfg.Token == "" {
		return nil
	}
	// The errors must not contain the token, because they may be logged.
	if strings.ContainsFunc(cfg.Token, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return []error{errors.New("client: the token contains a character that is not allowed in an HTTP header")}
	}
	if cfg.AllowInsecureToken {
		return nil
	}

	var problems []error
	for _, base := range bases {
		u, err := url.Parse(base)
		if err != nil || u.Scheme == "https" {
			continue // err is always nil, because parseEndpoint has validated base
		}
		if ip := net.ParseIP(u.Hostname()); u.Hostname() != "localhost" && (ip == nil || !ip.IsLoopback()) {
			problems = append(problems, fmt.Errorf("client: the endpoint %s does not use TLS, "+
				"so the token would be sent unencrypted; use https", base))
		}
	}
	return problems
}

// doNotFollowRedirects makes an http.Client return a redirect instead of following it. The routes
// that this package uses never redirect, so a redirect comes from some other server.
func doNotFollowRedirects(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// parseEndpoint validates an entry of Config.Endpoints, and returns its base URL without a trailing
// slash.
func parseEndpoint(s string) (string, error) {
	s = strings.TrimSpace(s)
	full := s
	if !strings.Contains(s, "://") {
		full = "http://" + s
	}
	u, err := url.Parse(full)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return "", fmt.Errorf("client: the endpoint %q is not an http or https URL such as %s", s, DefaultEndpoint)
	}
	if u.User != nil {
		// Credentials in the URL would appear in error messages and logs.
		return "", fmt.Errorf("client: the endpoint URL for %s must not contain a user name or password", u.Host)
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("client: the endpoint %q must not contain a query or fragment", s)
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// NewRequestID returns a new random request id of 32 hexadecimal digits, for use in
// [PutOptions.RequestID]. The id has no time in it, so it can be stored long before its first use.
func NewRequestID() string {
	var id [16]byte
	// crypto/rand.Read never returns an error. It crashes the program if the system has no
	// randomness.
	_, _ = rand.Read(id[:])
	// Nodes treat an id whose first bytes are "ik" as derived from an Idempotency-Key, and remember
	// it for longer. Setting the top bit rules out that prefix.
	id[0] |= 0x80
	return hex.EncodeToString(id[:])
}

// GetJSON reads a JSON resource of the admin API, such as "/cluster/ring", and decodes it into v.
// path must be escaped, and query may be nil. A 503 response results in a [*QuorumError], and any
// other status except 200 in a [*StatusError].
func (c *Client) GetJSON(ctx context.Context, path string, query url.Values, v any) error {
	return c.getJSON(ctx, path, query, false, v)
}

// getJSON is GetJSON. With forRewrite, it fails if only an isolated node responds, because the caller would write outdated
// metadata back and thereby undo the changes of the majority.
func (c *Client) getJSON(ctx context.Context, path string, query url.Values, forRewrite bool, v any) error {
	resp, err := c.do(ctx, call{method: http.MethodGet, path: path, query: query, accept: "application/json", hedge: true})
	if err != nil {
		return err
	}
	if forRewrite && resp.isIsolated() {
		return &QuorumError{Endpoint: resp.endpoint,
			Message: "nothing was changed, because a node without a majority could undo the changes of the other members"}
	}
	if resp.status != http.StatusOK {
		return resp.statusError()
	}
	if err := json.Unmarshal(resp.body, v); err != nil {
		return fmt.Errorf("client: decode the response from %s%s: %w", resp.endpoint, path, err)
	}
	return nil
}

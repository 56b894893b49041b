package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"time"

	"cartwheel/antientropy"
	"cartwheel/gossip"
	"cartwheel/hintedhandoff"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/tracing"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// Config says what a node is and where it lives. A zero field means the default given with
// it; fields without one are required.
type Config struct {
	Name      string   // unique in the cluster; letters, digits, dot, dash, underscore
	DataDir   string   // made if it does not exist
	HTTP      string   // host:port of the client API
	Peer      string   // host:port of all traffic between nodes, TCP and UDP
	Advertise string   // host that the others reach this node at; default the host of Peer
	AllowHost []string // further names that clients reach it by, and hosts of web pages that may write
	Join      []string // peer addresses of other nodes
	Expect    int      // members of the first ring; 1
	Replace   string   // name of a dead member whose place this node takes when it joins a ring
	Staged    bool     // wait for an operator's word before joining a ring
	Zone      string   // replicas are spread over zones
	Weight    int      // share of the data relative to the others, 1..100; 1

	CORSOrigins []string // origins of web pages that may read and write, such as https://shop.example; none

	Partitions int // of a new ring; 256
	N          int // replicas per key of a new ring; 3

	Durability        storage.Durability // Fsync
	Memory            int64              // bytes from which the budgets of the parts follow; 0: each part has its own default
	NoDefaultSiblings bool               // allow_mult is false unless a bucket says otherwise
	NoLeanHTTP        bool               // net/http serves every request
	AcceptEmptyStore  bool               // start although the objects are gone and no other member has copies
	Drain             time.Duration      // how long a node that is told to stop serves on; 0: 5 s if something asks /readyz again and again, else not at all, like a negative one
	ReapAfter         time.Duration      // how long the record of a deleted or expired key stays at least; 5 min; negative: for ever
	Insecure          bool               // listen on other addresses than loopback without authentication
	Version           string             // of the program
	Logger            *slog.Logger       // discards

	Certs     string     // directory with ca.crt, node.crt and node.key; none
	TLS       certs.Mode // of both ports; "require" with Certs, else "plain"
	PeerNames string     // pattern of the host names of nodes, for certificates without cartwheel:// names; none
	HTTPCert  string     // file with a separate certificate for the HTTP port; none
	HTTPKey   string     // file with the private key for HTTPCert

	Tokens     string    // file; tokens.yaml in Certs if it is there
	Auth       auth.Mode // "require" with Tokens, else as "off"
	AuditLog   string    // file; the node's log
	ClientRate int       // requests per second of one client; any number

	Traces tracing.Config // off without a URL; its Node, Version and Logger are the node's

	// For simulated clusters and tests.
	Network transport.Network // sockets
	Lookup  hostaddr.Lookup   // of seeds and advertised names; the system's resolver
	Storage storage.Config    // sizes; its Dir, Durability, Run and Logger are the node's
	Gossip  gossip.Config     // intervals; everything else is the node's
	Quorum  quorum.Config

	// How the repair works: durations and bounds; everything else is the node's.
	Pace        throttle.Config
	AntiEntropy antientropy.Config
	Handoff     hintedhandoff.Config
	Breaker     replica.BreakerConfig
}

// WithDefaults returns c with the default in each field that is zero.
func (c Config) WithDefaults() Config {
	setDefault(&c.Expect, 1)
	if c.Replace != "" || c.Staged {
		c.Expect = 1 // such a node joins a ring that is there, also if its other settings are those of the first start
	}
	setDefault(&c.Weight, 1)
	setDefault(&c.Partitions, ring.DefaultPartitions)
	setDefault(&c.N, ring.DefaultN)
	setDefault(&c.Version, "dev")
	c = c.withTokens()
	if c.Certs != "" {
		setDefault(&c.TLS, certs.Require)
	}
	setDefault(&c.TLS, certs.Plain)
	if c.Network == nil {
		c.Network = transport.TCP()
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if host, _, err := net.SplitHostPort(c.Peer); err == nil && c.Advertise == "" {
		c.Advertise = host
	}
	return c
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// httpHost returns the host of the HTTP address as others reach it: its own, unless that is a
// wildcard.
func (c Config) httpHost() string {
	host, _, err := net.SplitHostPort(c.HTTP)
	if ip := net.ParseIP(host); err != nil || host == "" || ip != nil && ip.IsUnspecified() {
		return c.Advertise
	}
	return host
}

// names are what a node's name and zone may be: they travel in 512 bytes of gossip metadata
// and stand in logs, tables and file names.
var names = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// hosts are names as browsers send them, and addresses; of IPv6 in brackets.
var hosts = regexp.MustCompile(`^([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]+\])$`)

// Validate reports all that is wrong with c, whose defaults are filled in.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(names.MatchString(c.Name), "name %q: use 1 to 64 letters, digits, dots, dashes or underscores", c.Name)
	check(c.Zone == "" || names.MatchString(c.Zone), "zone %q: use up to 64 letters, digits, dots, dashes or underscores", c.Zone)
	check(c.Replace == "" || names.MatchString(c.Replace), "replace %q: use the name of the lost member that this node replaces", c.Replace)
	check(c.Replace == "" && !c.Staged || len(c.Join) > 0, "join: --replace and --staged need the address of an existing member in --join")
	check(c.Memory >= 0, "memory %d: use a number of bytes", c.Memory)
	check(c.DataDir != "", "data: a data directory is required")
	check(c.Expect >= 1 && c.Expect <= 1024, "expect %d: use 1 to 1024 nodes", c.Expect)
	check(c.Weight >= 1 && c.Weight <= 100, "weight %d: use a number from 1 to 100", c.Weight)
	check(c.Partitions >= 1 && c.Partitions <= 1<<16 && c.Partitions&(c.Partitions-1) == 0, "partitions %d: use a power of two up to 65536", c.Partitions)
	check(c.N >= 1 && c.N <= 64, "n %d: use 1 to 64 replicas", c.N)
	errs = append(errs, c.checkListen("http", c.HTTP), c.checkListen("peer", c.Peer))
	check(c.TLS == certs.Plain || c.TLS == certs.Prefer || c.TLS == certs.Require, "tls %q: use plain, prefer or require", c.TLS)
	check(c.Certs != "" || c.TLS == certs.Plain, "tls %s: certificates are required; pass their directory with --certs DIR", c.TLS)
	check(c.Certs != "" || c.PeerNames == "", "peer-names %q: certificates are required; pass their directory with --certs DIR", c.PeerNames)
	check(c.HTTPCert == "" || c.HTTPKey != "", "http-cert: the private key is missing; pass its file with --http-key")
	check(c.HTTPKey == "" || c.HTTPCert != "", "http-key: the certificate is missing; pass its file with --http-cert")
	check(c.HTTPCert == "" || c.Certs != "", "http-cert: the node also needs its own certificate for the peer port; "+
		`create it with "cartwheel certs init", and pass its directory with --certs DIR`)
	errs = append(errs, certs.CheckPeerNames(c.PeerNames))
	errs = append(errs, c.checkAccess())
	ip := net.ParseIP(c.Advertise)
	check(c.Advertise != "" && (ip == nil || !ip.IsUnspecified()), "advertise: specify the host at which other nodes can reach this "+
		"node, because the peer address %q does not identify a host", c.Peer)
	_, _, err := net.SplitHostPort(c.Advertise)
	check(err != nil, "advertise %q: use a host without a port", c.Advertise)
	errs = append(errs, c.Traces.Validate())
	for _, host := range c.AllowHost {
		check(hosts.MatchString(host), "allow-host %q: use only the host name, such as shop.example, without a scheme or port", host)
	}
	for _, origin := range c.CORSOrigins {
		_, err := httpserver.ParseOrigin(origin)
		check(err == nil, "cors-origin %v", err)
	}
	for _, j := range c.Join {
		_, _, err := net.SplitHostPort(j)
		check(err == nil, "join %q: use the PEER_HOST:PORT of another node", j)
	}
	return errors.Join(errs...)
}

// checkListen refuses an address that is none, and one that strangers could reach while
// nothing authenticates them.
func (c Config) checkListen(flag, addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%s %q: use HOST:PORT", flag, addr)
	}
	ip := net.ParseIP(host)
	if c.Insecure || c.Protected() || host == "localhost" || ip != nil && ip.IsLoopback() {
		return nil
	}
	lack, remedy := "clients and peers are not authenticated", `use --certs (see "cartwheel certs init --help")`
	switch {
	case c.Certs != "" && c.TLS == certs.Require && c.Tokens == "":
		// The directory is most often missing or nested. Advice to give --insecure would then open a node that is meant to be closed.
		return fmt.Errorf("%s %q is not a loopback address and no tokens file was found; "+
			"put the node's certificates and tokens.yaml directly into %s", flag, addr, c.Certs)
	case c.Certs != "" || c.Tokens != "":
		lack, remedy = fmt.Sprintf("tls %s with auth %s allows unauthenticated access", c.TLS, c.access().Mode), "set both to require"
	}
	return fmt.Errorf("%s %q is not a loopback address and %s; listen on 127.0.0.1, %s, or pass --insecure if the network is trusted",
		flag, addr, lack, remedy)
}

// Protected reports whether c, whose defaults are filled in, keeps strangers out of both ports.
func (c Config) Protected() bool { return c.TLS == certs.Require && c.Auth == auth.Require }

// stopWithin bounds each step of an orderly stop that waits for others.
const stopWithin = 5 * time.Second

// ParseDurability returns the durability that the flag's word names.
func ParseDurability(word string) (storage.Durability, error) {
	for _, d := range []storage.Durability{storage.Fsync, storage.OS} {
		if word == d.String() {
			return d, nil
		}
	}
	return 0, fmt.Errorf("durability %q: use fsync or os", word)
}

package settings

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"cartwheel/internal/access"
	"cartwheel/internal/certs"
	"cartwheel/internal/memory"
	"cartwheel/internal/props"
	"cartwheel/node"
)

// AddFlags adds the flags of a node, each a setting but for the hidden ones.
func AddFlags(f *pflag.FlagSet) {
	f.String("name", "", "the node's name, unique in the cluster")
	f.String("data", "", "data directory; made if missing")
	f.String("http", "127.0.0.1:8098", "HOST:PORT for clients")
	f.String("peer", "127.0.0.1:8099", "HOST:PORT for all traffic between nodes, TCP and UDP")
	f.String("advertise", "", "host at which the others reach this node (default: the host of --peer)")
	f.StringSlice("allow-host", nil, "name at which clients reach this node, as through a proxy, "+
		"and host of web pages that may write; repeat it or separate by commas")
	f.StringSlice("join", nil, "PEER_HOST:PORT of another node; repeat it or separate by commas")
	f.Int("expect", 1, "members of the first ring")
	f.Bool("staged", false, "with --join and a ring that exists: wait for \"cartwheel cluster commit\" before joining it")
	f.String("replace", "", "with --join and a ring that exists: name of a dead member whose place this node takes")
	f.String("zone", "", "failure zone; replicas are spread over zones")
	f.Int("weight", 1, "share of the data relative to other nodes, 1 to 100")
	f.Int("partitions", 256, "partitions of a new ring, a power of two")
	f.Int("n", 3, "replicas of each key in a new ring")
	f.String("durability", "fsync", "when a write counts: fsync (on the disk) or os (in the page cache)")
	f.String("memory", "", "what the node may take, such as 512MiB, 2G or 25% (default: half of the machine's, at most 90% of a container's)")
	f.Bool("default-allow-mult", true, "keep siblings in buckets of the type default that do not say otherwise; false: last write wins")
	f.String("certs", "", "directory with ca.crt, node.crt and node.key, as \"cartwheel certs init\" makes it")
	f.String("tls", "", "on both ports: plain, prefer (takes both, to change over) or require (default: require with --certs, else plain)")
	f.String("peer-names", "", "host names of the nodes in certificates of your own authority, such as db-*.shop.example")
	f.Bool("insecure", false, "listen on addresses other than loopback although --tls and --auth are not both require")
	f.String("tokens", "", "file of the tokens that let clients in (default: tokens.yaml in --certs, if it is there)")
	f.String("auth", "", "off; observe: serve all, and name those without a token; or require (default: require with tokens, else off)")
	f.String("audit-log", "", "file for what admins do and who is refused (default: the node's log, unless auth is off)")
	f.Int("client-rate", 0, "requests per second that this node serves one token, or one address without a token; 0: no limit")
	f.Bool("accept-empty-store", false, "start although the objects are gone of a node that no other member has copies of")
	f.Bool("lean-http", true, "serve plain requests without Go's HTTP server, which is faster; the answers are the same")
	f.String("drain", "", "how long a node that is told to stop serves on, while /readyz sends balancers elsewhere, "+
		"such as 10s (default: 5s if something asks /readyz, else 0)")
	f.String("reap-after", "5m", "how long the record of a deleted or expired key stays at least, such as 24h, or never")
	f.String("traces", "", "URL of an OpenTelemetry collector that takes traces by OTLP/HTTP (default: no traces)")
	f.String("trace-share", "0.01", "with --traces: share of the requests without a traceparent header that are traced, 0 to 1")
	f.String("log-level", "info", "debug, info, warn or error")
	f.String("config", "", "YAML file with any of these flags as keys")
	f.Bool("until-stdin-closes", false, "stop when standard input ends")
	_ = f.MarkHidden("until-stdin-closes") // for "dev", whose nodes must not outlive it
}

// newFlags returns the flags of a node by themselves, in the order in which they are explained.
func newFlags() *pflag.FlagSet {
	f := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	f.SortFlags = false
	AddFlags(f)
	return f
}

// Read folds flags, environment and file together. f has the flags of [AddFlags] as the command line gave them;
// environment is what os.Environ returns. The node logs to logs, and so does Read what was given and has no effect. The
// error has a line for each mistake and says where that was made.
func Read(f *pflag.FlagSet, environment []string, logs io.Writer) (node.Config, error) {
	from, idle, err := readLayers(f, environment)
	if err != nil {
		return node.Config{}, err
	}
	cfg, err := nodeConfig(values{f}, logs)
	if cfg.Logger != nil && len(idle) > 0 {
		// Before an error, as one of them may be what was meant for a setting that is missing.
		cfg.Logger.Warn("these names are no settings and have no effect", "names", strings.Join(idle, ", "))
	}
	if err != nil {
		return node.Config{}, from.name(err)
	}
	return cfg, nil
}

// nodeConfig makes the node's configuration of the flags. Each line of its error begins with a flag's name; the
// configuration has a logger unless the level is what is wrong.
func nodeConfig(k values, logs io.Writer) (node.Config, error) {
	var errs []error
	// A zero in the node's configuration means its default; said by the operator it is a mistake.
	for _, key := range []string{"expect", "weight", "partitions", "n"} {
		if k.Int(key) == 0 {
			errs = append(errs, fmt.Errorf("%s 0: use at least 1", key))
		}
	}
	cfg := node.Config{
		Name: k.String("name"), DataDir: k.String("data"), HTTP: k.String("http"), Peer: k.String("peer"),
		Advertise: k.String("advertise"), AllowHost: k.Strings("allow-host"), Join: k.Strings("join"), Expect: k.Int("expect"),
		Zone: k.String("zone"), Weight: k.Int("weight"), Partitions: k.Int("partitions"), N: k.Int("n"),
		NoDefaultSiblings: !k.Bool("default-allow-mult"), AcceptEmptyStore: k.Bool("accept-empty-store"), Insecure: k.Bool("insecure"),
		Certs: k.String("certs"), PeerNames: k.String("peer-names"),
		Replace: k.String("replace"), Staged: k.Bool("staged"), NoLeanHTTP: !k.Bool("lean-http"),
		Tokens: k.String("tokens"), Auth: access.Mode(strings.ToLower(strings.TrimSpace(k.String("auth")))),
		AuditLog: k.String("audit-log"), ClientRate: k.Int("client-rate"),
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(k.String("log-level"))); err != nil {
		errs = append(errs, fmt.Errorf("log-level %q: use debug, info, warn or error", k.String("log-level")))
	} else {
		cfg.Logger = slog.New(slog.NewTextHandler(logs, &slog.HandlerOptions{Level: level}))
	}
	var err error
	if cfg.Durability, err = node.ParseDurability(k.String("durability")); err != nil {
		errs = append(errs, err)
	}
	if cfg.TLS, err = certs.ParseMode(k.String("tls")); err != nil {
		errs = append(errs, err)
	}
	if cfg.Drain, err = parseDrain(k.String("drain")); err != nil {
		errs = append(errs, err)
	}
	if text := strings.TrimSpace(k.String("memory")); text != "" {
		if cfg.Memory, err = memory.Parse(text, memory.Detect().Whole()); err != nil {
			errs = append(errs, fmt.Errorf("memory %q: %w", text, err))
		}
	}
	cfg.Traces.URL = strings.TrimSpace(k.String("traces"))
	if cfg.Traces.Share, err = strconv.ParseFloat(strings.TrimSpace(k.String("trace-share")), 64); err != nil {
		errs = append(errs, fmt.Errorf("trace-share %q: use a number from 0 to 1, such as 0.01", k.String("trace-share")))
	}
	if cfg.ReapAfter, err = parseReapAfter(k.String("reap-after")); err != nil {
		errs = append(errs, err)
	}
	if err := cfg.WithDefaults().Validate(); err != nil {
		errs = append(errs, err)
	}
	return cfg, errors.Join(errs...)
}

// parseDrain reads how long a node drains. Nothing is the node's default; 0 is none at all, which its configuration
// has as a negative time.
func parseDrain(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("drain %q: use a time such as 10s, or 0", text)
	}
	if d == 0 {
		return -1, nil
	}
	return d, nil
}

// parseReapAfter reads how long records stay after their end. The node's configuration has "never" as a negative time.
func parseReapAfter(text string) (time.Duration, error) {
	if text == "never" {
		return -1, nil
	}
	if d, ok := props.ParseTTL(text); ok && d >= time.Second && strings.ContainsAny(text, "smhd") {
		return d, nil
	}
	return 0, fmt.Errorf("reap-after %q: use a time of at least 1s, such as 5m, 24h or 7d, or never", text)
}

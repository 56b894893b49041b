package nodecmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/server/httpserver"
)

const (
	// probeTimeout is shorter than the timeout in deploy/Dockerfile, so that the engine records the reason for a failure.
	probeTimeout        = 8 * time.Second
	maxProbeReasonBytes = 1024
)

// newProbeCmd returns "probe", the health check of the container image.
func newProbeCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "probe [URL]",
		Short: "Check that the node in this container is live or ready",
		Long: `Request /readyz, and exit with code 0 if the node is ready. The exit code is 1 if the node is not
ready, or does not respond within 8 seconds. This is the health check of the container image.

Without a URL, the command checks every "cartwheel serve" process of this user in this container or
on this Linux machine. It takes the address and the TLS mode from the flags, the environment and the
configuration file of that process.

With CARTWHEEL_PROBE=live, which the image sets, the command requests /livez instead, and only warns
if it finds no node or cannot read a node's settings. The default is CARTWHEEL_PROBE=ready.

The command sends no token or client certificate, and does not verify the node's certificate. To
check a whole cluster, use "cartwheel status --check".

See docs/operate/containers.md.`,
		Example: `  cartwheel probe
  cartwheel probe https://127.0.0.1:8098`,
		Args: cmdutil.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			state := cmp.Or(os.Getenv(config.ProbeVariable), "ready")
			if state != "ready" && state != "live" {
				return exit.Usagef("%s is %q; use ready or live", config.ProbeVariable, state)
			}

			targets, err := probeTargets(cmd, args, state)
			if err != nil {
				return err
			}

			ctx, cancel := context.WithTimeout(cmd.Context(), probeTimeout)
			defer cancel()
			for _, target := range targets {
				if err := checkStatus(ctx, target, "/"+state+"z"); err != nil {
					return fmt.Errorf("%s is not %s: %v", target, state, err)
				}
				if _, err := fmt.Fprintln(cmd.OutOrStdout(), target, "is", state); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func probeTargets(cmd *cobra.Command, args []string, state string) ([]*url.URL, error) {
	if cmd.Flags().Changed("endpoint") {
		return nil, exit.Usagef("probe does not use --endpoint; pass the node's URL as an argument")
	}
	if len(args) == 0 {
		nodes, err := findLocalNodes("/proc", cmd.Root())
		if err != nil && state == "live" {
			// An engine may kill an unhealthy container, and this one may be running a backup, or a node whose file is being edited.
			output.Warn(cmd.ErrOrStderr(), "warning: nothing was checked: %v", err)
			return nil, nil
		}
		return nodes, err
	}

	target, err := url.Parse(args[0])
	isHTTP := err == nil && (target.Scheme == "http" || target.Scheme == "https")
	if !isHTTP || target.Host == "" || target.User != nil {
		return nil, exit.Usagef("use a URL without credentials, such as https://127.0.0.1:8098")
	}
	return []*url.URL{target}, nil
}

// checkStatus requests a path, without a proxy and without following redirects.
func checkStatus(ctx context.Context, node *url.URL, path string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, node.JoinPath(path).String(), nil)
	if err != nil {
		return err
	}
	request.Header.Set("User-Agent", httpserver.ProbeUserAgent)

	// The certificate need not name the local address, and the request contains no secret.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}

	reason, err := io.ReadAll(io.LimitReader(response.Body, maxProbeReasonBytes))
	if err != nil {
		return fmt.Errorf("read the response with status %d: %w", response.StatusCode, err)
	}
	return fmt.Errorf("%s returned %d %q", request.URL.Path, response.StatusCode, strings.TrimSpace(string(reason)))
}

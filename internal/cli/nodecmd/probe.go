package nodecmd

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/exit"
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
		Short: "Check that the node in this container is ready",
		Long: `Request /readyz, and exit with code 0 if the node is ready. The exit code is 1 if the node is not
ready, or does not respond within 8 seconds. This is the health check of the container image.

Without a URL, the command checks every "cartwheel serve" process of this user in this container or
on this Linux machine. It takes the address and the TLS mode from the flags, the environment and the
configuration file of that process.

The command sends no token or client certificate, and does not verify the node's certificate. To
check a whole cluster, use "cartwheel status --check".

See docs/operate/containers.md.`,
		Example: `  cartwheel probe
  cartwheel probe https://127.0.0.1:8098`,
		Args: cmdutil.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			targets, err := probeTargets(cmd, args)
			if err != nil {
				return err
			}

			ctx, cancel := context.WithTimeout(cmd.Context(), probeTimeout)
			defer cancel()
			for _, target := range targets {
				if err := checkReady(ctx, target); err != nil {
					return fmt.Errorf("%s is not ready: %v", target, err)
				}
				if _, err := fmt.Fprintln(cmd.OutOrStdout(), target, "is ready"); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func probeTargets(cmd *cobra.Command, args []string) ([]*url.URL, error) {
	if cmd.Flags().Changed("endpoint") {
		return nil, exit.Usagef("probe does not use --endpoint; pass the node's URL as an argument")
	}
	if len(args) == 0 {
		return findLocalNodes("/proc", cmd.Root())
	}

	target, err := url.Parse(args[0])
	isHTTP := err == nil && (target.Scheme == "http" || target.Scheme == "https")
	if !isHTTP || target.Host == "" || target.User != nil {
		return nil, exit.Usagef("use a URL without credentials, such as https://127.0.0.1:8098")
	}
	return []*url.URL{target}, nil
}

// checkReady requests /readyz, without a proxy and without following redirects.
func checkReady(ctx context.Context, node *url.URL) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, node.JoinPath("readyz").String(), nil)
	if err != nil {
		return err
	}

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
	return fmt.Errorf("/readyz returned %d %q", response.StatusCode, strings.TrimSpace(string(reason)))
}

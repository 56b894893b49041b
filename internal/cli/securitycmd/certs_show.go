package securitycmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// newCertsShowCmd returns "certs show", which prints and verifies the certificates in a file or
// directory, and exits with code 1 if one of them is invalid.
func newCertsShowCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [PATH]",
		Short: "Show and verify certificates",
		Long: `Show the subject, addresses and expiry date of certificates. PATH is a certificate file, the
directory of a node or client, or the directory that contains all of them. For a directory, the
command also verifies that the private key matches the certificate and that ca.crt contains the
issuing CA. The exit code is 1 if a check fails.`,
		Example: "  cartwheel certs show /etc/cartwheel/certs",
		Args:    cmdutil.RangeArgs(0, 1),
	}
	path := addDirFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && cmd.Flags().Changed("dir") {
			return exit.Usagef("specify either PATH or --dir, but not both")
		} else if len(args) > 0 {
			*path = args[0]
		}
		found, err := certs.Inspect(*path, time.Now())
		if err != nil {
			return err
		}
		for _, f := range found {
			if _, err := fmt.Fprint(cmd.OutOrStdout(), renderCertificate(f)); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(found, func(f certs.Found) bool { return f.Err != nil }) {
			return exit.Code(exit.Failed)
		}
		return nil
	}
	return cmd
}

func renderCertificate(f certs.Found) string {
	text := output.Printable(f.Path) + "\n"
	line := func(label, value string) {
		if value != "" {
			text += fmt.Sprintf("  %-10s %s\n", label, output.Printable(value))
		}
	}
	if c := f.Certificate; c != nil {
		line("subject", certs.Holder(c))
		line("hosts", strings.Join(certs.Hosts(c), ", "))
		line("expires", certs.Date(c.NotAfter))
		if !c.IsCA {
			line("serial", certs.Serial(c))
			line("signed by", c.Issuer.CommonName)
		}
	}
	if f.Err != nil {
		line("INVALID", f.Err.Error())
	} else if f.Paired {
		line("valid", "the private key matches, and ca.crt contains the issuing CA")
	}
	return text
}

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/internal/certs"
)

func newCertsShowCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [PATH]",
		Short: "Say whose certificates these are, until when, and whether they work",
		Long: `show reads a file, the directory of a node or client, or the one with all of them. In a directory it also checks that
the key fits, and that ca.crt has the authority. The exit code is 1 if something is wrong.`,
		Example: "  cartwheel certs show /etc/cartwheel/certs",
		Args:    arguments(0, 1),
	}
	path := addTreeFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && cmd.Flags().Changed("dir") {
			return usagef("name either a PATH or --dir")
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
			return codeError(exitFailed)
		}
		return nil
	}
	return cmd
}

func renderCertificate(f certs.Found) string {
	text := printable(f.Path) + "\n"
	line := func(what, is string) {
		if is != "" {
			text += fmt.Sprintf("  %-10s %s\n", what, printable(is))
		}
	}
	if c := f.Certificate; c != nil {
		line("holder", certs.Holder(c))
		line("hosts", strings.Join(certs.Hosts(c), ", "))
		line("until", certs.Date(c.NotAfter))
		if !c.IsCA {
			line("serial", certs.Serial(c))
			line("signed by", c.Issuer.CommonName)
		}
	}
	if f.Err != nil {
		line("WRONG", f.Err.Error())
	} else if f.Paired {
		line("good", "the key fits, and ca.crt has the authority")
	}
	return text
}

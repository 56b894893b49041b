package securitycmd

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// newCertsNodeCmd returns "certs node", which creates or renews the certificate of a node.
func newCertsNodeCmd() *cobra.Command {
	return configureIssueCmd(certs.RoleNode, &cobra.Command{
		Use:   "node NAME [ADDR...]",
		Short: "Create or renew a node certificate",
		Long: `Create the certificate directory for an additional node, or renew an existing certificate with
--renew. A renewal keeps the private key and the addresses. If you list addresses, they replace the
old ones, so repeat any that you want to keep.`,
		Example: "  cartwheel certs node d 10.0.0.4\n  cartwheel certs node a --renew",
		Args:    cmdutil.RangeArgs(1, 1024),
	})
}

// newCertsClientCmd returns "certs client", which creates or renews the certificate of a client.
func newCertsClientCmd() *cobra.Command {
	return configureIssueCmd(certs.RoleClient, &cobra.Command{
		Use:   "client NAME",
		Short: "Create or renew a client certificate",
		Long: `Create a directory with client.crt, client.key and ca.crt. The client has the same permissions as
the token with the same name.`,
		Example: "  cartwheel certs client shop",
		Args:    cmdutil.RangeArgs(1, 1),
	})
}

// configureIssueCmd adds the flags and the action that create or renew a certificate with the given
// role, and returns cmd.
func configureIssueCmd(role certs.Role, cmd *cobra.Command) *cobra.Command {
	o, dir := certs.IssueRequest{Role: role}, addDirFlag(cmd)
	addDaysFlag(cmd, &o.Days)
	cmd.Flags().BoolVar(&o.Renew, "renew", false, "renew an existing certificate")
	cmd.Flags().BoolVar(&o.NewKey, "new-key", false, "with --renew, also generate a new private key")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if o.Name = args[0]; role == certs.RoleNode {
			n := parseCertsNode(args[0], args[1:]...)
			if o.Name, o.Hosts = n.Name, n.Hosts; len(o.Hosts) == 0 && !o.Renew {
				return exit.Usagef("specify an address that clients use to reach the new node, or pass --renew to renew an existing certificate")
			}
		}
		return issueCertificate(cmd.OutOrStdout(), cmd.ErrOrStderr(), *dir, o)
	}
	return cmd
}

// reportLostOwners names the replaced files that a node or client may be unable to read, and returns the exit code Partial
// if there are any.
func reportLostOwners(w io.Writer, tree *certs.Tree) (incomplete error) {
	for _, lost := range tree.LostOwners {
		output.Warn(w, "warning: %v; the new file belongs to you, so restore its owner and mode with chown and chmod", lost)
		incomplete = exit.Code(exit.Partial)
	}
	return incomplete
}

// issueCertificate creates or renews a certificate with the CA in dir, and prints which files to
// copy. For a new node, it also copies the tokens file into the node's directory.
func issueCertificate(out, warnings io.Writer, dir string, o certs.IssueRequest) error {
	tree, err := certs.OpenTree(dir)
	if err != nil {
		return err
	}
	c, err := tree.Issue(o)
	incomplete := reportLostOwners(warnings, tree)
	if err != nil {
		return err
	}
	files := filepath.Join(dir, o.Name, string(o.Role))
	next := fmt.Sprintf("copy %s/ to the %s", filepath.Dir(files), o.Role)
	switch {
	case o.Renew && o.NewKey:
		next = fmt.Sprintf("copy %s.crt and %[1]s.key to the %s", files, o.Role)
	case o.Renew:
		next = fmt.Sprintf("copy %s.crt to the %s", files, o.Role)
	case o.Role == certs.RoleClient:
		next += "; the client has the permissions of the token named " + o.Name
	default:
		shared, err := tree.ShareTokens(o.Name)
		if err != nil {
			return fmt.Errorf("the certificate was created, but the tokens file could not be copied to the node's directory: %w", err)
		}
		if !shared {
			next += ", together with the tokens.yaml from a running node"
		}
	}
	if o.Renew && len(o.Hosts) > 0 {
		next = "the certificate is now valid only for these addresses: " + strings.Join(certs.Hosts(c), ", ") + "\n" + next
	}
	_, err = fmt.Fprintf(out, "created the certificate for %s %s, valid until %s\n%s\n", o.Role, o.Name, certs.Date(c.NotAfter), next)
	return cmp.Or(err, incomplete)
}

// newCertsAuthorityCmd returns "certs authority", whose subcommands "new" and "retire" rotate the
// CA.
func newCertsAuthorityCmd() *cobra.Command {
	cmd := cmdutil.NewParent("authority", "Rotate the certificate authority (CA) without downtime",
		`Rotate the certificate authority (CA) in three steps. After each step, wait until "cartwheel status"
shows that all nodes have loaded the new files.

  1. Run "certs authority new", and copy ca/ca.crt to all nodes and clients.
     They now trust both CAs.
  2. Run "certs node NAME --renew" for each node and "certs client NAME --renew" for each client,
     and copy the new files. Add --new-key if a private key has leaked.
  3. Run "certs authority retire", and copy ca/ca.crt again.
     Certificates from the old CA are now rejected.

See docs/operate/security.md.`)
	step := func(name, short string, do func(*certs.Tree) error, done string) {
		sub := &cobra.Command{Use: name, Short: short, Example: "  cartwheel certs authority " + name, Args: cmdutil.RangeArgs(0, 0)}
		dir := addDirFlag(sub)
		sub.RunE = func(cmd *cobra.Command, _ []string) error {
			tree, err := certs.OpenTree(*dir)
			if err != nil {
				return err
			}

			err = do(tree)
			incomplete := reportLostOwners(cmd.ErrOrStderr(), tree)
			if err != nil {
				return err
			}

			_, err = fmt.Fprintln(cmd.OutOrStdout(), filepath.Join(*dir, certs.AuthorityDir, certs.AuthorityFile), done)
			return cmp.Or(err, incomplete)
		}
		cmd.AddCommand(sub)
	}
	step("new", "Create a new CA that is trusted in addition to the old CA", (*certs.Tree).AddAuthority,
		"now contains both the new and the old CA; copy it to all nodes and clients before you renew their certificates")
	step("retire", "Stop trusting the old CA", (*certs.Tree).RetireAuthority,
		"no longer contains the old CA; copy it to all nodes and clients")
	return cmd
}

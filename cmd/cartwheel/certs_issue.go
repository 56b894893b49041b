package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/certs"
)

func newCertsNodeCmd() *cobra.Command {
	return issuing(certs.RoleNode, &cobra.Command{
		Use:   "node NAME [ADDR...]",
		Short: "Make or renew the certificate of a node",
		Long: `node makes the directory of a further node. With --renew it replaces the certificate of one that is there: the key
stays, and so do the addresses unless you name some. To add one, name the old ones too.`,
		Example: "  cartwheel certs node d 10.0.0.4\n  cartwheel certs node a --renew",
		Args:    arguments(1, 1024),
	})
}

func newCertsClientCmd() *cobra.Command {
	return issuing(certs.RoleClient, &cobra.Command{
		Use:     "client NAME",
		Short:   "Make or renew the certificate of a client",
		Long:    `client makes a directory with client.crt, client.key and ca.crt. The client may do what the token of the same name may.`,
		Example: "  cartwheel certs client shop",
		Args:    arguments(1, 1),
	})
}

// issuing completes a command that makes one certificate.
func issuing(role certs.Role, cmd *cobra.Command) *cobra.Command {
	o, dir := certs.Order{Role: role}, addTreeFlag(cmd)
	addDaysFlag(cmd, &o.Days)
	cmd.Flags().BoolVar(&o.Renew, "renew", false, "replace the certificate that is there")
	cmd.Flags().BoolVar(&o.NewKey, "new-key", false, "with --renew: replace the key too")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if o.Name = args[0]; role == certs.RoleNode {
			n := parseCertsNode(args[0], args[1:]...)
			if o.Name, o.Hosts = n.Name, n.Hosts; len(o.Hosts) == 0 && !o.Renew {
				return usagef("name an address at which clients reach the new node, or give --renew")
			}
		}
		return issue(cmd.OutOrStdout(), *dir, o)
	}
	return cmd
}

func issue(out io.Writer, dir string, o certs.Order) error {
	tree, err := certs.OpenTree(dir)
	if err != nil {
		return err
	}
	c, err := tree.Issue(o)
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
		next += "; it may do what the token named " + o.Name + " may"
	default:
		shared, err := tree.ShareTokens(o.Name)
		if err != nil {
			return fmt.Errorf("the certificate is made, but the node has no tokens: %w", err)
		}
		if !shared {
			next += ", and add the tokens.yaml of a running node"
		}
	}
	if o.Renew && len(o.Hosts) > 0 {
		next = "it is now for these addresses only: " + strings.Join(certs.Hosts(c), ", ") + "\n" + next
	}
	_, err = fmt.Fprintf(out, "made the certificate of %s %s, good until %s\n%s\n", o.Role, o.Name, certs.Date(c.NotAfter), next)
	return err
}

func newCertsAuthorityCmd() *cobra.Command {
	cmd := certsGroup("authority", "Replace the authority while the cluster runs",
		`A change has three steps. "cartwheel status" shows when all nodes have taken one: wait for that before the next.

  1. "certs authority new". Copy ca/ca.crt to all nodes and clients: they trust both authorities.
  2. "certs node NAME --renew" and "certs client NAME --renew" for each, with --new-key after a leak. Copy the files.
  3. "certs authority retire". Copy ca/ca.crt again: certificates of the old authority are refused.`)
	step := func(name, short string, do func(*certs.Tree) error, done string) {
		sub := &cobra.Command{Use: name, Short: short, Example: "  cartwheel certs authority " + name, Args: arguments(0, 0)}
		dir := addTreeFlag(sub)
		sub.RunE = func(cmd *cobra.Command, _ []string) error {
			tree, err := certs.OpenTree(*dir)
			if err == nil {
				err = do(tree)
			}
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), filepath.Join(*dir, certs.AuthorityDir, certs.AuthorityFile), done)
			}
			return err
		}
		cmd.AddCommand(sub)
	}
	step("new", "Make a new authority, and trust it beside the old one", (*certs.Tree).AddAuthority,
		"has the new authority and the old one: copy it to all nodes and clients, and only then renew them")
	step("retire", "Stop trusting the old authority", (*certs.Tree).RetireAuthority,
		"no longer has the old authority: copy it to all nodes and clients")
	return cmd
}

package securitycmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/server/auth"
)

// newCertsCmd returns "certs", which groups the commands for TLS certificates.
func newCertsCmd() *cobra.Command {
	cmd := cmdutil.NewParent("certs", "Create, renew and inspect TLS certificates",
		`Manage a cluster's certificates in a local directory, without contacting any node. The subdirectory
ca/ holds the certificate authority (CA), and each node and client has a subdirectory with its name.
Copy each node's subdirectory to that node. A running node loads changed files within 10 seconds.

See docs/operate/security.md.`)
	cmd.AddCommand(newCertsInitCmd(), newCertsNodeCmd(), newCertsClientCmd(), newCertsShowCmd(), newCertsAuthorityCmd())
	return cmd
}

// addDirFlag adds --dir, the directory with the CA and the certificates, and returns a pointer to
// its value.
func addDirFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("dir", ".", "`directory` that contains ca/ and the subdirectories of the nodes and clients")
}

// addDaysFlag adds --days, and sets cmd.PreRunE to validate it.
func addDaysFlag(cmd *cobra.Command, days *int) {
	cmd.Flags().IntVar(days, "days", certs.HolderDays, "number of days for which a certificate is valid")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *days < 1 || *days > certs.AuthorityDays {
			return exit.Usagef("--days %d: use 1 to %d", *days, certs.AuthorityDays)
		}
		return nil
	}
}

// newCertsInitCmd returns "certs init", which creates the files for a cluster's CA, its node
// certificates and an admin token.
func newCertsInitCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init NAME=ADDR[,ADDR]...",
		Short: "Create a certificate authority (CA), node certificates and an admin token",
		Long: `Create ca/, one directory per node, and admin.token. NAME is the node's --name. Each ADDR is a host
name or IP address that clients use to reach the node, and localhost is always included. Existing
files are never overwritten.

For an existing cluster, set --cluster to the "cluster" field of "cartwheel status --json".`,
		Example: `  cartwheel certs init a=10.0.0.1 b=10.0.0.2 c=10.0.0.3,c.shop.example`,
		Args:    cmdutil.RangeArgs(1, 1024),
	}
	var plan certs.Plan
	dir := addDirFlag(cmd)
	addDaysFlag(cmd, &plan.Days)
	cmd.Flags().StringVar(&plan.Cluster, "cluster", "", "`UUID` of an existing cluster (default: a new cluster)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("cluster") && strings.TrimSpace(plan.Cluster) == "" {
			return exit.Usagef("--cluster is empty; specify the cluster's UUID, or omit the flag for a new cluster")
		}
		for _, arg := range args {
			n := parseCertsNode(arg)
			if len(n.Hosts) == 0 {
				return exit.Usagef("%q is not of the form NAME=ADDR, such as a=10.0.0.1", arg)
			}
			plan.Nodes = append(plan.Nodes, n)
		}
		cluster, err := initWithAdminToken(*dir, plan)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), renderInit(*dir, cluster, plan.Nodes))
		return err
	}
	return cmd
}

// parseCertsNode parses an argument of the form NAME=ADDR,ADDR, and appends the addresses in more.
func parseCertsNode(first string, more ...string) certs.Node {
	name, hosts, _ := strings.Cut(first, "=")
	hosts += "," + strings.Join(more, ",")
	return certs.Node{Name: strings.TrimSpace(name), Hosts: strings.Fields(strings.ReplaceAll(hosts, ",", " "))}
}

// initWithAdminToken creates the CA and the node certificates of plan in dir, together with a new
// token named admin that has full access. It creates dir if necessary, and returns the cluster's
// UUID.
func initWithAdminToken(dir string, plan certs.Plan) (cluster string, err error) {
	token, secret, err := auth.NewToken("admin", auth.Admin)
	if err != nil {
		return "", err
	}
	// Package auth can write tokens only to a file. Put the temporary file in dir, because a
	// container image built from scratch has no /tmp.
	if err := os.MkdirAll(filepath.Clean(dir), 0o755); err != nil {
		return "", err
	}
	tempDir, err := os.MkdirTemp(filepath.Clean(dir), ".new-*")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tempDir)) }()
	file := filepath.Join(tempDir, auth.FileName)
	if err := auth.Add(file, token); err != nil {
		return "", err
	}
	if plan.Tokens, err = os.ReadFile(file); err != nil {
		return "", err
	}
	plan.AdminToken = secret
	return certs.Init(dir, plan)
}

// renderInit lists the files that "certs init" has created, and what to do with each.
func renderInit(dir, cluster string, nodes []certs.Node) string {
	var rows [][]output.Cell
	for _, n := range nodes {
		rows = append(rows, output.Cells(filepath.Join(dir, n.Name)+"/", "copy this directory to node "+n.Name+` and pass it to "cartwheel serve --certs"`))
	}
	rows = append(rows,
		output.Cells(filepath.Join(dir, "ca", "ca.crt"), "the CA certificate, which clients pass with --ca"),
		output.Cells(filepath.Join(dir, certs.AdminTokenFile), "the admin token, which grants full access; pass it with --token-file"),
		output.Cells(filepath.Join(dir, "ca", "ca.key"), "the CA's private key; keep it safe, and do not copy it to any node"))
	var b strings.Builder
	fmt.Fprintf(&b, "created the certificates for cluster %s\n", cluster)
	output.AppendTable(&b, rows)
	return b.String()
}

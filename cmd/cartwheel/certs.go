package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/access"
	"cartwheel/internal/certs"
)

func newCertsCmd() *cobra.Command {
	cmd := certsGroup("certs", "Make, renew and show the certificates of a cluster",
		`These commands work on files alone, in one directory on your own machine: ca/ has the authority, and each node and
client has a directory of its name. Nodes get a copy of theirs, and take new files within 10 seconds.`)
	cmd.AddCommand(newCertsInitCmd(), newCertsNodeCmd(), newCertsClientCmd(), newCertsShowCmd(), newCertsAuthorityCmd())
	return cmd
}

// certsGroup returns a command that only has others below it.
func certsGroup(name, short, long string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Long: long,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("there is no %s command %q; %q lists them", name, args[0], cmd.CommandPath()+" --help")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmd.Help(); err != nil {
				return err
			}
			return usagef("name what to do")
		},
	}
}

func addTreeFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("dir", ".", "directory with ca/ and those of the nodes and clients")
}

func addDaysFlag(cmd *cobra.Command, days *int) {
	cmd.Flags().IntVar(days, "days", certs.HolderDays, "how long a certificate lasts")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *days < 1 || *days > certs.AuthorityDays {
			return usagef("--days %d: use 1 to %d", *days, certs.AuthorityDays)
		}
		return nil
	}
}

func newCertsInitCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init NAME=ADDR[,ADDR]...",
		Short: "Make an authority, the certificates of the nodes, and the first token",
		Long: `init makes ca/, a directory for each node, and admin.token. NAME is the node's --name. Each ADDR is a host name or IP
address at which clients reach it; localhost is always included. init replaces nothing.

A cluster that has run before needs --cluster, with the "cluster" of "cartwheel status --json".`,
		Example: `  cartwheel certs init a=10.0.0.1 b=10.0.0.2 c=10.0.0.3,c.shop.example`,
		Args:    arguments(1, 1024),
	}
	var plan certs.Plan
	dir := addTreeFlag(cmd)
	addDaysFlag(cmd, &plan.Days)
	cmd.Flags().StringVar(&plan.Cluster, "cluster", "", "uuid of a cluster that exists (default: a new cluster)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("cluster") && strings.TrimSpace(plan.Cluster) == "" {
			return usagef("--cluster is empty: name the uuid, or leave the flag out for a new cluster")
		}
		for _, arg := range args {
			n := parseCertsNode(arg)
			if len(n.Hosts) == 0 {
				return usagef("%q: write NAME=ADDR, such as a=10.0.0.1", arg)
			}
			plan.Nodes = append(plan.Nodes, n)
		}
		cluster, err := initWithAdmin(*dir, plan)
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), renderInit(*dir, cluster, plan.Nodes))
		return err
	}
	return cmd
}

// parseCertsNode reads NAME=ADDR,ADDR and further addresses.
func parseCertsNode(first string, more ...string) certs.Node {
	name, hosts, _ := strings.Cut(first, "=")
	hosts += "," + strings.Join(more, ",")
	return certs.Node{Name: strings.TrimSpace(name), Hosts: strings.Fields(strings.ReplaceAll(hosts, ",", " "))}
}

// initWithAdmin is certs.Init with a new token named admin.
func initWithAdmin(dir string, plan certs.Plan) (cluster string, err error) {
	token, secret, err := access.NewToken("admin", access.Admin)
	if err != nil {
		return "", err
	}
	// Package access writes only files. The draft lies in dir, as an image from scratch has no /tmp.
	if err := os.MkdirAll(filepath.Clean(dir), 0o755); err != nil {
		return "", err
	}
	draft, err := os.MkdirTemp(filepath.Clean(dir), ".new-*")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(draft)) }()
	file := filepath.Join(draft, access.FileName)
	if err := access.Add(file, token); err != nil {
		return "", err
	}
	if plan.Tokens, err = os.ReadFile(file); err != nil {
		return "", err
	}
	plan.AdminToken = secret
	return certs.Init(dir, plan)
}

func renderInit(dir, cluster string, nodes []certs.Node) string {
	var rows [][]cell
	for _, n := range nodes {
		rows = append(rows, cells(filepath.Join(dir, n.Name)+"/", "copy it to node "+n.Name+", for \"cartwheel serve --certs\""))
	}
	rows = append(rows,
		cells(filepath.Join(dir, "ca", "ca.crt"), "for clients: --ca"),
		cells(filepath.Join(dir, certs.AdminTokenFile), "for you: --token-file; it may do everything"),
		cells(filepath.Join(dir, "ca", "ca.key"), "signs certificates: keep it safe, and on no node"))
	var b strings.Builder
	fmt.Fprintf(&b, "made the certificates of cluster %s\n", cluster)
	appendTable(&b, rows)
	return b.String()
}

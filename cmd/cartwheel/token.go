package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"cartwheel/internal/access"

	"github.com/spf13/cobra"
)

func newTokenCmd() *cobra.Command {
	var file tokensFile
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Make, remove and list the tokens that let clients in",
		Long: `These commands edit a file and talk to no node. The file has the name, the role, the buckets and the hash of
each token. Every node needs a copy, and reads it again within 10 s.

The role read reads objects, lists and properties; write also writes and deletes objects; admin also changes
properties and drops buckets. An admin of all buckets also changes the cluster, and makes and restores backups.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("there is no token command %q; \"cartwheel token --help\" lists them", access.Redact(args[0]))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cmp.Or(cmd.Help(), usagef("name what to do with tokens"))
		},
	}
	cmd.PersistentFlags().StringVar(&file.flag, "tokens", "", "the tokens `FILE` (environment: CARTWHEEL_TOKENS)")
	cmd.AddCommand(newTokenAddCmd(&file), newTokenRemoveCmd(&file), newTokenListCmd(&file))
	return cmd
}

// tokensFile is the file that the flag or the environment names.
type tokensFile struct{ flag string }

func (f *tokensFile) path() string { return cmp.Or(f.flag, os.Getenv("CARTWHEEL_TOKENS")) }

func (f *tokensFile) named(*cobra.Command, []string) error {
	if f.path() == "" {
		return usagef("name the file with --tokens FILE, such as %s among a node's certificates", access.FileName)
	}
	return nil
}

func newTokenAddCmd(file *tokensFile) *cobra.Command {
	var roleName string
	var buckets []string
	cmd := &cobra.Command{
		Use:   "add NAME --role ROLE",
		Short: "Make a token, and print it once",
		Example: `  cartwheel token add shop --role write --buckets 'carts,orders-*' --tokens tokens.yaml > shop.token
  cartwheel token add reports --role read --buckets 'sales/*' --tokens tokens.yaml`,
		Args:    arguments(1, 1),
		PreRunE: file.named,
		RunE: func(cmd *cobra.Command, args []string) error {
			role, err := access.ParseRole(roleName)
			if err != nil {
				return usagef("give --role read, write or admin")
			}
			if cmd.Flags().Changed("buckets") && len(buckets) == 0 { // a variable of a script that was not set
				return usagef("--buckets is empty; leave it out to allow all buckets")
			}
			token, secret, err := access.NewToken(args[0], role, buckets...)
			if err != nil {
				return usageError{err}
			}
			if err := access.Add(file.path(), token); err != nil {
				return err
			}
			if _, err := fmt.Fprintln(cmd.OutOrStdout(), secret); err != nil {
				return fmt.Errorf("print the token: %w; remove %s and add it again", err, token.Name)
			}
			warn(cmd.ErrOrStderr(), "the token %s is shown only this once; copy %s to every node", token.Name, file.path())
			return nil
		},
	}
	cmd.Flags().StringVar(&roleName, "role", "", "read, write or admin")
	cmd.Flags().StringSliceVar(&buckets, "buckets", nil,
		"BUCKET or TYPE/BUCKET, where a * may end either; repeat it or separate by commas (default: all)")
	return cmd
}

func newTokenRemoveCmd(file *tokensFile) *cobra.Command {
	return &cobra.Command{
		Use:     "remove NAME",
		Short:   "Remove a token, and with it the rights of a client's certificate of that name",
		Args:    arguments(1, 1),
		PreRunE: file.named,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := access.Remove(file.path(), args[0]); err != nil {
				return err
			}
			warn(cmd.ErrOrStderr(), "the token %s is removed; copy %s to every node", args[0], file.path())
			return nil
		},
	}
}

func newTokenListCmd(file *tokensFile) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "Check a tokens file, and list names, roles and buckets",
		Args:    arguments(0, 0),
		PreRunE: file.named,
		RunE: func(cmd *cobra.Command, _ []string) error {
			tokens, err := access.List(file.path())
			if err != nil {
				return err
			}
			rows, list := [][]cell{cells("NAME", "ROLE", "BUCKETS")}, []any{}
			for _, t := range tokens {
				buckets := t.Patterns()
				if len(buckets) == 0 {
					buckets = []string{"*/*"}
				}
				rows = append(rows, cells(t.Name, t.Role.String(), strings.Join(buckets, ", ")))
				list = append(list, map[string]any{"name": t.Name, "role": t.Role.String(), "buckets": buckets})
			}
			if asJSON {
				return printJSON(cmd.OutOrStdout(), map[string]any{"tokens": list, "digest": access.Digest(tokens)})
			}
			var b strings.Builder
			appendTable(&b, rows)
			_, err = io.WriteString(cmd.OutOrStdout(), b.String())
			return err
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

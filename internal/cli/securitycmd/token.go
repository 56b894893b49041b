package securitycmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/server/auth"
)

// newTokenCmd returns "token", which groups the commands that edit a local tokens file.
func newTokenCmd() *cobra.Command {
	var file tokensFile
	cmd := cmdutil.NewParent("token", "Create, remove and list access tokens",
		`Edit a tokens file, without contacting any node. The file stores the name, role, buckets and hash of
each token. Copy it to every node. A running node reloads the file within 10 seconds.

  read   Can read objects, lists and properties.
  write  Can also write and delete objects.
  admin  Can also change properties and drop buckets. An admin of all buckets can also manage
         the cluster, and create and restore backups.

See docs/operate/security.md.`)
	cmd.PersistentFlags().StringVar(&file.flag, "tokens", "", "the tokens `FILE` (environment: CARTWHEEL_TOKENS)")
	cmd.AddCommand(newTokenAddCmd(&file), newTokenRemoveCmd(&file), newTokenListCmd(&file))
	return cmd
}

// tokensFile is the path of the tokens file, which comes from --tokens or from CARTWHEEL_TOKENS.
type tokensFile struct{ flag string }

// path returns the path of the tokens file from the flag or else from CARTWHEEL_TOKENS, or "" if
// neither is set.
func (f *tokensFile) path() string { return cmp.Or(f.flag, os.Getenv("CARTWHEEL_TOKENS")) }

// validate returns a usage error if the path is missing or malformed. It has the signature of a
// PreRunE function.
func (f *tokensFile) validate(*cobra.Command, []string) error {
	if f.path() == "" {
		return exit.Usagef("specify the tokens file with --tokens FILE, such as the %s in a node's certificate directory", auth.FileName)
	}
	if err := config.CheckPath("tokens file", f.path()); err != nil {
		return exit.UsageError(err)
	}
	return nil
}

// newTokenAddCmd returns "token add", which adds a new token to the tokens file and prints its
// secret once.
func newTokenAddCmd(file *tokensFile) *cobra.Command {
	var roleName string
	var buckets []string
	cmd := &cobra.Command{
		Use:   "add NAME --role ROLE",
		Short: "Create a token and print it once",
		Example: `  cartwheel token add shop --role write --buckets 'carts,orders-*' --tokens tokens.yaml > shop.token
  cartwheel token add reports --role read --buckets 'sales/*' --tokens tokens.yaml`,
		Args:    cmdutil.RangeArgs(1, 1),
		PreRunE: file.validate,
		RunE: func(cmd *cobra.Command, args []string) error {
			role, err := auth.ParseRole(roleName)
			if err != nil {
				return exit.Usagef("--role must be read, write or admin")
			}
			if cmd.Flags().Changed("buckets") && len(buckets) == 0 { // probably an unset variable in a script
				return exit.Usagef("--buckets is empty; omit the flag to allow all buckets")
			}
			token, secret, err := auth.NewToken(args[0], role, buckets...)
			if err != nil {
				return exit.UsageError(err)
			}
			if err := makePrivate(cmd.OutOrStdout()); err != nil {
				return fmt.Errorf("no token was added, because other users could read the output file: %w; create the file under \"umask 077\"", err)
			}

			_, err = os.Stat(file.path())
			isNewFile := errors.Is(err, fs.ErrNotExist) // Add reports any other error.
			if err := auth.Add(file.path(), token); err != nil {
				return err
			}
			if _, err := fmt.Fprintln(cmd.OutOrStdout(), secret); err != nil {
				return fmt.Errorf("the token was added but could not be printed: %w; remove the token %s and add one with another name", err, token.Name)
			}

			if isNewFile {
				output.Warn(cmd.ErrOrStderr(), "created %s, which has no other token", file.path())
			}
			output.Warn(cmd.ErrOrStderr(), "save the token %s now, because it cannot be shown again; copy %s to every node", token.Name, file.path())
			return nil
		},
	}
	cmd.Flags().StringVar(&roleName, "role", "", "role of the token: read, write or admin")
	cmd.Flags().StringSliceVar(&buckets, "buckets", nil,
		"comma-separated `patterns` of allowed buckets, as BUCKET or TYPE/BUCKET; either part can end in * (default: all)")
	return cmd
}

// makePrivate takes all permissions from the group and from other users, if out is a regular file.
func makePrivate(out io.Writer) error {
	file, isFile := output.Unescaped(out).(*os.File)
	if !isFile {
		return nil
	}

	info, err := file.Stat()
	if err != nil {
		return err
	}

	const ofOthers = 0o077
	if !info.Mode().IsRegular() || info.Mode()&ofOthers == 0 {
		return nil
	}
	return file.Chmod(info.Mode() &^ ofOthers)
}

// newTokenRemoveCmd returns "token remove", which deletes a token from the tokens file.
func newTokenRemoveCmd(file *tokensFile) *cobra.Command {
	return &cobra.Command{
		Use:     "remove NAME",
		Short:   "Revoke a token, and the permissions of any client certificate with the same name",
		Args:    cmdutil.RangeArgs(1, 1),
		PreRunE: file.validate,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := auth.Remove(file.path(), args[0]); err != nil {
				return err
			}
			output.Warn(cmd.ErrOrStderr(), "removed the token %s; copy %s to every node", args[0], file.path())
			return nil
		},
	}
}

// newTokenListCmd returns "token list", which validates the tokens file and prints the name, role
// and buckets of each token.
func newTokenListCmd(file *tokensFile) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "Validate a tokens file and list its tokens",
		Args:    cmdutil.RangeArgs(0, 0),
		PreRunE: file.validate,
		RunE: func(cmd *cobra.Command, _ []string) error {
			tokens, err := auth.List(file.path())
			if err != nil {
				return err
			}
			rows, list := [][]output.Cell{output.Cells("NAME", "ROLE", "BUCKETS")}, []any{}
			for _, t := range tokens {
				buckets := t.Patterns()
				if len(buckets) == 0 {
					buckets = []string{"*/*"}
				}
				rows = append(rows, output.Cells(t.Name, t.Role.String(), strings.Join(buckets, ", ")))
				list = append(list, map[string]any{"name": t.Name, "role": t.Role.String(), "buckets": buckets})
			}
			var b strings.Builder
			output.AppendTable(&b, rows)
			return cmdutil.PrintResult(cmd, asJSON, map[string]any{"tokens": list, "digest": auth.Digest(tokens)}, b.String())
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/cli/config"

	"github.com/spf13/cobra"
)

func newTypeCmd(remote *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "type",
		Short: "Create, update and show bucket types",
		Long: `A bucket type is a namespace for buckets, with a set of properties that those buckets inherit.
Select a type with --type, as in "cartwheel put --type TYPE BUCKET KEY VALUE". Without --type,
commands use the type "default". A bucket's own properties override those of its type, which
override the cluster's defaults.

When a command returns, the change has reached all nodes that are up. Other nodes receive it soon
after they come back. A bucket type cannot be removed.

See docs/reference/bucket-properties.md.`,
		Args: noUnknownCommand,
		RunE: requireSubcommand,
	}
	cmd.AddCommand(newTypeCreateCmd(remote), newTypeUpdateCmd(remote), newTypeListCmd(remote), newTypeShowCmd(remote))
	return cmd
}

const propsForm = "'" + config.PropertiesForm + "'"

func newTypeCreateCmd(remote *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "create NAME [" + propsForm + "]",
		Short: "Create a bucket type",
		Long: `Create a bucket type, optionally with properties. Buckets of the new type keep siblings unless the
type sets allow_mult to false, regardless of the cluster's default.`,
		Example: `  cartwheel type create baskets
  cartwheel type create votes '{"props":{"resolve":"union","pw":1}}'`,
		Args: arguments(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			props := map[string]any{}
			var err error
			if len(args) == 2 {
				if props, err = config.ParseProperties(args[1]); err != nil {
					return usageError{err}
				}
			}
			return remote.setType(cmd, args[0], props, func(exists bool) error {
				if exists {
					return fmt.Errorf(`the bucket type %s already exists; change it with "cartwheel type update"`, printable(args[0]))
				}
				return nil
			})
		},
	}
}

func newTypeUpdateCmd(remote *remote) *cobra.Command {
	return &cobra.Command{
		Use:   "update NAME " + propsForm,
		Short: "Change the properties of a bucket type",
		Long: `Set the given properties of a bucket type, and leave the others unchanged. A bucket that sets one of
these properties itself keeps its own value.`,
		Example: `  cartwheel type update votes '{"props":{"pw":2}}'`,
		Args:    arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			props, err := config.ParseProperties(args[1])
			if err != nil {
				return usageError{err}
			}
			return remote.setType(cmd, args[0], props, func(exists bool) error {
				if !exists {
					return noType(cmd, args[0])
				}
				return nil
			})
		},
	}
}

func newTypeListCmd(remote *remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the bucket types",
		Example: `  cartwheel type list
  cartwheel type list --json`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return remote.with(func(c *client.Client) error {
				types, err := c.Types(cmd.Context())
				if err != nil {
					return err
				}
				slices.Sort(types)
				if asJSON {
					return printJSON(cmd.OutOrStdout(), map[string][]string{"types": types})
				}
				var b strings.Builder
				for _, name := range types {
					b.WriteString(printable(name) + "\n")
				}
				_, err = io.WriteString(cmd.OutOrStdout(), b.String())
				return err
			})
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

func newTypeShowCmd(remote *remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the properties of a bucket type",
		Example: `  cartwheel type show votes
  cartwheel type show votes --json`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return remote.with(func(c *client.Client) error {
				props, err := c.TypeProperties(cmd.Context(), args[0])
				if status, ok := errors.AsType[*client.StatusError](err); ok && status.Status == http.StatusNotFound {
					return noType(cmd, args[0])
				}
				if err != nil {
					return err
				}
				if asJSON {
					return printJSON(cmd.OutOrStdout(), map[string]any{"props": props})
				}
				return printProps(cmd.OutOrStdout(), props)
			})
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

// printProps prints properties by name, each value as JSON.
func printProps(w io.Writer, props map[string]any) error {
	var rows [][]cell
	for _, name := range slices.Sorted(maps.Keys(props)) {
		value, err := json.Marshal(props[name])
		if err != nil {
			return err
		}
		text := string(value)
		if name == "dw" && props["dw_follows_w"] == true { // nodes report an unset dw as "quorum", for Riak's clients
			text = "not set (the smaller of w and quorum)"
		}
		rows = append(rows, cells(name, text))
	}
	var b strings.Builder
	appendTable(&b, rows)
	_, err := io.WriteString(w, b.String())
	return err
}

// setType sets properties of a type, unless may refuses it by whether the type exists.
func (r *remote) setType(cmd *cobra.Command, name string, props map[string]any, may func(exists bool) error) error {
	return r.with(func(c *client.Client) error {
		types, err := c.Types(cmd.Context())
		if err == nil {
			err = may(slices.Contains(types, name))
		}
		if err != nil {
			return err
		}
		if err := c.SetTypeProperties(cmd.Context(), name, props); err != nil {
			return err
		}
		tellUnknown(cmd, c, props)
		return nil
	})
}

// tellUnknown names properties that no node knows. They are stored and shown, as clients may keep some of their own, and
// have no effect.
func tellUnknown(cmd *cobra.Command, c *client.Client, props map[string]any) {
	known, err := c.TypeProperties(cmd.Context(), "default")
	if err != nil {
		return // the change is made; this is a remark on it
	}
	for _, name := range config.UnknownProperties(props, known) {
		warn(cmd.ErrOrStderr(), "cartwheel: the unknown property %s was stored but has no effect; %s", printable(name), suggestProperty(name, known))
	}
}

// noType says that there is no such type.
func noType(cmd *cobra.Command, name string) error {
	warn(cmd.ErrOrStderr(), "cartwheel: the bucket type %s does not exist; "+
		`list the types with "cartwheel type list", or create it with "cartwheel type create"`, printable(name))
	return codeError(exitNotFound)
}

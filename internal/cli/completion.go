package cli

import (
	"context"
	"iter"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/output"
)

const (
	// completeWithin is how long a shell may wait for names.
	completeWithin = 2 * time.Second
	// completeNames bounds how many names a shell gets; more letters bring others.
	completeNames = 100
)

// completeArguments lets shells complete what the usage lines of the commands name, such as BUCKET, from the cluster.
func completeArguments(cmd *cobra.Command, remote *connect.Remote) {
	for _, c := range cmd.Commands() {
		completeArguments(c, remote)
		if c.ValidArgsFunction != nil || c.HasSubCommands() || len(c.ValidArgs) > 0 {
			continue
		}
		wanted := argumentNames(c)
		c.ValidArgsFunction = func(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
			what := ""
			if len(args) < len(wanted) {
				what = wanted[len(args)]
			} else if len(wanted) > 0 && strings.HasPrefix(wanted[len(wanted)-1], "NAME=") {
				what = wanted[len(wanted)-1] // it may be repeated
			}
			if strings.HasPrefix(what, "FILE") || strings.HasPrefix(what, "DIR") {
				return nil, cobra.ShellCompDirectiveDefault
			}
			directive := cobra.ShellCompDirectiveNoFileComp
			if strings.HasPrefix(what, "NAME=") {
				directive |= cobra.ShellCompDirectiveNoSpace
			}
			return completeFromCluster(cmd, remote, what, args, begun), directive
		}
		if c.Flags().Lookup("type") != nil {
			types := func(cmd *cobra.Command, _ []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
				return completeFromCluster(cmd, remote, "TYPE", nil, begun), cobra.ShellCompDirectiveNoFileComp
			}
			_ = c.RegisterFlagCompletionFunc("type", types) // fails for a flag that is missing or has one, and neither is so
		}
	}
}

var argument = regexp.MustCompile(`[A-Z]+(=VALUE|\|-)?`)

// argumentNames returns the names of the arguments in a command's usage line.
func argumentNames(cmd *cobra.Command) []string {
	_, rest, _ := strings.Cut(cmd.Use, " ")
	rest, _, _ = strings.Cut(rest, "'") // a value by example
	if strings.HasPrefix(rest, "-") {
		return nil // flags
	}
	names := argument.FindAllString(rest, -1)
	if strings.HasPrefix(cmd.CommandPath(), "cartwheel type ") && len(names) > 0 {
		names[0] = "TYPE"
	}
	return names
}

// completeFromCluster returns what the cluster has of a kind that begins so. Without an answer in time there is nothing.
func completeFromCluster(cmd *cobra.Command, remote *connect.Remote, what string, args []string, begun string) (names []cobra.Completion) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completeWithin)
	defer cancel()
	typ := ""
	if f := cmd.Flags().Lookup("type"); f != nil {
		typ = f.Value.String()
	}
	opts := client.ListOptions{Prefix: begun, Limit: completeNames, Timeout: completeWithin}
	add := func(name string) {
		if strings.HasPrefix(name, begun) && output.Printable(name) == name {
			names = append(names, name)
		}
	}
	all := func(list iter.Seq2[string, error]) {
		for name, err := range list {
			if err != nil {
				return
			}
			add(name)
		}
	}
	_ = remote.WithClient(func(c *client.Client) error { // there is nobody to tell
		switch what {
		case "BUCKET":
			all(c.Buckets(ctx, typ, opts))
		case "KEY":
			all(c.Keys(ctx, client.Bucket{Type: typ, Name: args[0]}, opts))
		case "TYPE":
			types, err := c.Types(ctx)
			for _, t := range types {
				add(t)
			}
			return err
		case "NAME=VALUE":
			props, err := c.Properties(ctx, client.Bucket{Type: typ, Name: args[0]})
			for name := range props {
				add(name + "=")
			}
			return err
		case "NODE", "FROM", "TO":
			s, err := c.Cluster(ctx)
			if err != nil {
				return err
			}
			for _, m := range s.Members {
				add(m.Name)
			}
		}
		return nil
	})
	return names
}

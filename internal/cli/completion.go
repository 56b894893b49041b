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
)

const (
	// completionTimeout limits how long a shell waits for the cluster.
	completionTimeout = 2 * time.Second
	// maxCompletions limits the number of suggested names. The user reaches other names by typing a
	// longer prefix.
	maxCompletions = 100
)

// registerCompletions adds shell completion to all commands below cmd. The placeholders in a
// command's usage line, such as BUCKET, determine which names are fetched from the cluster.
func registerCompletions(cmd *cobra.Command, remote *connect.Remote) {
	for _, c := range cmd.Commands() {
		registerCompletions(c, remote)
		if c.ValidArgsFunction != nil || c.HasSubCommands() || len(c.ValidArgs) > 0 {
			continue
		}
		argNames := argumentNames(c)
		c.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
			kind := ""
			if len(args) < len(argNames) {
				kind = argNames[len(args)]
			} else if len(argNames) > 0 && strings.HasPrefix(argNames[len(argNames)-1], "NAME=") {
				kind = argNames[len(argNames)-1] // NAME=VALUE can be repeated
			}
			if strings.HasPrefix(kind, "FILE") || strings.HasPrefix(kind, "DIR") {
				return nil, cobra.ShellCompDirectiveDefault
			}
			directive := cobra.ShellCompDirectiveNoFileComp
			if strings.HasPrefix(kind, "NAME=") {
				directive |= cobra.ShellCompDirectiveNoSpace
			}
			return completeFromCluster(cmd, remote, kind, args, prefix), directive
		}
		if c.Flags().Lookup("type") != nil {
			types := func(cmd *cobra.Command, _ []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
				return completeFromCluster(cmd, remote, "TYPE", nil, begun), cobra.ShellCompDirectiveNoFileComp
			}
			_ = c.RegisterFlagCompletionFunc("type", types) // cannot fail: the flag exists and has no completion yet
		}
	}
}

var argumentPattern = regexp.MustCompile(`[A-Z]+(=VALUE|\|-)?`)

// argumentNames returns the names of the arguments in a command's usage line. For the subcommands
// of "type", the first name is always "TYPE".
func argumentNames(cmd *cobra.Command) []string {
	_, rest, _ := strings.Cut(cmd.Use, " ")
	rest, _, _ = strings.Cut(rest, "'") // drop an example value
	if strings.HasPrefix(rest, "-") {
		return nil // the usage line has only flags
	}
	names := argumentPattern.FindAllString(rest, -1)
	if strings.HasPrefix(cmd.CommandPath(), "cartwheel type ") && len(names) > 0 {
		names[0] = "TYPE"
	}
	return names
}

// completableName matches the names that are safe to offer to a shell. Cobra's scripts pass the
// command line to eval, and bash inserts the common prefix of several names without quotes. Every
// prefix of an offered name must therefore be plain text, whichever script is installed.
//
// A leading "-" would make the name a flag, and fish expands a leading "%". The scripts also read
// "=" as the end of a flag, and a tab as the start of a description.
var completableName = regexp.MustCompile(`^[\pL\pN_./:,@+][\pL\pN\pM_./:,@+%-]*$`)

// completeFromCluster returns the cluster's names of the given kind, such as "BUCKET", that start
// with prefix. args holds the arguments typed so far; for keys and properties, the first one must
// be the bucket. It ignores errors and timeouts, and then returns only the names received so far.
func completeFromCluster(cmd *cobra.Command, remote *connect.Remote, kind string, args []string, prefix string) (names []cobra.Completion) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	typ := ""
	if f := cmd.Flags().Lookup("type"); f != nil {
		typ = f.Value.String()
	}
	opts := client.ListOptions{Prefix: prefix, Limit: maxCompletions, Timeout: completionTimeout, Partial: true}
	suffix := ""
	if kind == "NAME=VALUE" {
		suffix = "="
	}
	add := func(name string) {
		if strings.HasPrefix(name+suffix, prefix) && completableName.MatchString(name) {
			names = append(names, name+suffix)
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
	_ = remote.WithClient(func(c *client.Client) error { // a completion has no way to report an error
		switch kind {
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
				add(name)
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

package main

import (
	"strings"

	"cartwheel/client"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const quorumWords = " (a number, one, quorum, all or default)"

// addCommonFlags adds what reads and writes share.
func addCommonFlags(f *pflag.FlagSet, key *client.Key, q *client.Quorum) {
	f.StringVar(&key.Type, "type", "", `bucket type (default: the type "default")`)
	f.StringVar(&q.NodeConfirms, "node-confirms", "", "number of distinct nodes that must respond"+quorumWords)
	f.StringVar(&q.Consistency, "consistency", "", "consistency level: fast, default, safe or strict; explicit quorum flags override it")
	f.DurationVar(&q.Timeout, "timeout", 0, "server-side timeout for each request, such as 500ms")
}

func addReadFlags(f *pflag.FlagSet, q *client.Quorum) {
	f.StringVar(&q.R, "r", "", "read quorum: replicas that must respond"+quorumWords)
	f.StringVar(&q.PR, "pr", "", "primary read quorum: owners, not fallback nodes, that must respond"+quorumWords)
	f.StringVar(&q.NotFoundOK, "notfound-ok", "", `count a replica's "not found" towards the read quorum`)
	f.StringVar(&q.BasicQuorum, "basic-quorum", "", `return "not found" as soon as a majority of the replicas has not found the key`)
	f.StringVar(&q.ReadRepair, "read-repair", "", `when to repair stale replicas: "before" or "after" the response`)
	f.Lookup("notfound-ok").NoOptDefVal = "true"
	f.Lookup("basic-quorum").NoOptDefVal = "true"
}

func addWriteFlags(f *pflag.FlagSet, q *client.Quorum) {
	f.StringVar(&q.W, "w", "", "write quorum: replicas that must acknowledge the write"+quorumWords)
	f.StringVar(&q.PW, "pw", "", "primary write quorum: owners, not fallback nodes, that must acknowledge the write"+quorumWords)
	f.StringVar(&q.DW, "dw", "", "durable write quorum: replicas that must have stored the write"+quorumWords+
		"; if the bucket does not set dw, the default is w or a majority, whichever is smaller")
}

// addRequestIDFlag adds the id under which a write can be repeated.
func addRequestIDFlag(f *pflag.FlagSet, id *string) {
	f.StringVar(id, "request-id", "", "32 hex digits that identify the write, so that a retry is stored only once (default: random)")
}

// requestID returns the id that the flag gave, or a fresh one.
func requestID(given string) (string, error) {
	switch {
	case given == "":
		return client.NewRequestID(), nil
	case len(given) != 32 || strings.Trim(given, "0123456789abcdefABCDEF") != "":
		return "", usagef("--request-id %q is not 32 hex digits", given)
	}
	return given, nil
}

func addJSONFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "json", false, "print the output as JSON")
}

// pairs turns name=value arguments into a map.
func pairs(flag string, args []string) (map[string]string, error) {
	if len(args) == 0 {
		return nil, nil
	}
	m := make(map[string]string, len(args))
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || name == "" {
			return nil, usagef("--%s %q is not of the form name=value", flag, arg)
		}
		m[name] = value
	}
	return m, nil
}

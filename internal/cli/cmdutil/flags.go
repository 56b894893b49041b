package cmdutil

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/client"
)

// QuorumHelp lists the valid quorum values, for the end of a flag's help text.
const QuorumHelp = " (a number, one, quorum, all or default)"

// ZoneQuorumHelp is like QuorumHelp, for the flags that also accept the quorums with zones.
const ZoneQuorumHelp = " (a number, one, quorum, all, local_quorum, each_quorum or default)"

// AddRequestFlags adds the flags that reads and writes have in common.
func AddRequestFlags(f *pflag.FlagSet, key *client.Key, q *client.Quorum) {
	f.StringVar(&key.Type, "type", "", `bucket type (default: the type "default")`)
	f.StringVar(&q.NodeConfirms, "node-confirms", "", "number of distinct nodes that must respond"+QuorumHelp)
	f.StringVar(&q.Consistency, "consistency", "", "consistency level: eventual or quorum, which quorum flags override; "+
		"or linearizable, which requires a consistent type")
	f.DurationVar(&q.Timeout, "timeout", 0, "server-side timeout for each request, such as 500ms")
}

// AddReadFlags adds the read quorum and read repair flags.
func AddReadFlags(f *pflag.FlagSet, q *client.Quorum) {
	f.StringVar(&q.R, "r", "", "read quorum: replicas that must respond"+ZoneQuorumHelp)
	f.StringVar(&q.PR, "pr", "", "primary read quorum: owners, not fallback nodes, that must respond"+QuorumHelp)
	f.StringVar(&q.NotFoundOK, "notfound-ok", "", `count a replica's "not found" towards the read quorum`)
	f.StringVar(&q.BasicQuorum, "basic-quorum", "", `return "not found" once a majority of the owners, and at least R, lack the key; this matters only if notfound_ok is false`)
	f.StringVar(&q.ReadRepair, "read-repair", "", `when to repair stale replicas: "before" or "after" the response`)
	f.Lookup("notfound-ok").NoOptDefVal = "true"
	f.Lookup("basic-quorum").NoOptDefVal = "true"
}

// AddWriteFlags adds the write quorum flags.
func AddWriteFlags(f *pflag.FlagSet, q *client.Quorum) {
	f.StringVar(&q.W, "w", "", "write quorum: replicas that must acknowledge the write"+ZoneQuorumHelp)
	f.StringVar(&q.PW, "pw", "", "primary write quorum: owners, not fallback nodes, that must acknowledge the write"+QuorumHelp)
	f.StringVar(&q.DW, "dw", "", "durable write quorum: replicas that must have stored the write"+ZoneQuorumHelp+
		"; if the bucket does not set dw, the default is w or a majority, whichever is smaller")
}

func AddJSONFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "json", false, "print the output as JSON")
}

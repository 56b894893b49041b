package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/forecast"

	"github.com/spf13/cobra"
)

func newClusterCmd(remote *remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Change who is a member, and see how far that is",
		Long: `Change the members of a running cluster while it serves. A new node joins by itself when it is started with
--join on an empty directory, or waits for "cluster commit" if it was started with --staged as well.

Before anything moves, the commands show what will happen and ask; --yes answers. They refuse to overfill a disk, and
to give up members that may be the only ones with an acknowledged write; --force does it all the same.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && slices.Contains([]string{"join", "add", "replace"}, args[0]) { // as other stores have them
				return usagef("there is no cluster command %q; start the new node with \"cartwheel serve --join\", "+
					"and with --replace NAME if it takes the place of a dead member", args[0])
			}
			if len(args) > 0 {
				return usagef("there is no cluster command %q; \"cartwheel cluster --help\" lists them", args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmd.Help(); err != nil {
				return err
			}
			return usagef("name what to do with the members")
		},
	}
	cmd.AddCommand(newMembersCmd(remote), newPlanCmd(remote), newCommitCmd(remote), newLeaveCmd(remote), newRemoveCmd(remote), newCancelCmd(remote), newChangeCmd(remote))
	cmd.AddCommand(newPaceCmds(remote)...)
	return cmd
}

func newPlanCmd(remote *remote) *cobra.Command {
	m := &membersChange{remote: remote, only: true}
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Show what a change of the members would do",
		Long: `plan shows what "cluster commit" would do with the same flags, and begins nothing: who gets and gives how much,
how long that takes, and what is at risk. Without flags it is about all nodes that wait to join.`,
		Example: `  cartwheel cluster plan
  cartwheel cluster plan --leave n1 --join n4 --weight n2=2`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error { return m.run(cmd) },
	}
	m.addFlags(cmd)
	addJSONFlag(cmd, &m.asJSON)
	return cmd
}

func newCommitCmd(remote *remote) *cobra.Command {
	m := &membersChange{remote: remote}
	cmd := &cobra.Command{
		Use:   "commit",
		Short: "Begin a change of the members",
		Long: `commit begins one change with all that the flags name, so that data moves once. Without flags all nodes join that
wait for it.`,
		Example: `  cartwheel cluster commit
  cartwheel cluster commit --leave n1 --join n4 --yes`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error { return m.run(cmd) },
	}
	m.addFlags(cmd)
	m.addBeginFlags(cmd)
	return cmd
}

func newLeaveCmd(remote *remote) *cobra.Command {
	m := &membersChange{remote: remote}
	cmd := &cobra.Command{
		Use:   "leave NODE...",
		Short: "Let a member hand over what it has and go",
		Long: `leave lets a member go that still runs. It serves until others have all that it has; let its process run until
"cluster status" says that no change is open.`,
		Args: arguments(1, forecast.MostNodes),
		RunE: func(cmd *cobra.Command, args []string) error {
			m.change.Leave = args
			return m.run(cmd)
		},
	}
	m.addBeginFlags(cmd)
	return cmd
}

func newRemoveCmd(remote *remote) *cobra.Command {
	m := &membersChange{remote: remote}
	cmd := &cobra.Command{
		Use:   "remove NODE...",
		Short: "Give up members that are dead for ever",
		Long: `remove gives up members that will not come back: nobody waits for them, and what only they had is lost. The others
make new copies of the rest. Who was removed can never be a member again; a node that still runs should leave.

The command needs --force if acknowledged writes may exist only on these members. With the default quorums that is so for
any two members at once, for one member while another one is recovering, and for an owner of a bucket with n_val=1.

--force also lets the others continue when a majority of the members is lost: name all of the lost members. Make sure that
they are really down and not just partitioned, or the cluster will split in two and can never be merged.`,
		Args: arguments(1, forecast.MostNodes),
		RunE: func(cmd *cobra.Command, args []string) error {
			m.change.Remove = args
			return m.run(cmd)
		},
	}
	m.addBeginFlags(cmd)
	return cmd
}

func newCancelCmd(remote *remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "cancel",
		Short: "Give the open change up",
		Long: `cancel gives the open change up while members still copy; later it goes on to its end. Nodes that were joining
have to start again with an empty directory. A dead member that the change removes or replaces stays removed.`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return remote.with(func(c *client.Client) error {
				if err := c.CancelChange(cmd.Context()); err != nil {
					return changeFailure(cmd, err)
				}
				return told(cmd, asJSON, json.RawMessage(`{"cancelled":true}`), "the change is given up\n")
			})
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

// told prints what was done.
func told(cmd *cobra.Command, asJSON bool, raw json.RawMessage, text string) error {
	if asJSON {
		return printRaw(cmd.OutOrStdout(), raw)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}

// membersChange is a change that the command line names.
type membersChange struct {
	remote      *remote
	change      client.MemberChange
	weight      map[string]string
	only        bool // the plan
	asJSON, yes bool
}

func (m *membersChange) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&m.change.Join, "join", nil, "nodes that wait to join, repeated or separated by commas, as the next two")
	f.StringSliceVar(&m.change.Leave, "leave", nil, "members that hand over what they have and go")
	f.StringSliceVar(&m.change.Remove, "remove", nil, "members that are dead for ever")
	f.StringToStringVar(&m.weight, "weight", nil, "new weights of members, such as n1=2")
	f.StringToStringVar(&m.change.Zone, "zone", nil, "new zones of members, such as n1=b")
}

func (m *membersChange) addBeginFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&m.yes, "yes", false, "begin without a question")
	cmd.Flags().BoolVar(&m.change.Force, "force", false, "begin even if a disk has no room for it, or acknowledged writes may be lost")
	addJSONFlag(cmd, &m.asJSON)
}

// run shows the plan and, unless that is all, asks and begins.
func (m *membersChange) run(cmd *cobra.Command) error {
	if !m.only && !m.yes && (m.asJSON || !isTerminal(cmd.InOrStdin())) {
		return usagef("nobody can be asked here: say --yes to begin, or look at \"cartwheel cluster plan\" first")
	}
	for name, text := range m.weight {
		weight, err := strconv.Atoi(text)
		if err != nil || weight < 1 || weight > 100 {
			return usagef("--weight %s=%s: use a whole number from 1 to 100", name, text)
		}
		if m.change.Weight == nil {
			m.change.Weight = map[string]int{}
		}
		m.change.Weight[name] = weight
	}
	return m.remote.with(func(c *client.Client) error {
		if err := m.joinWaiting(cmd, c); err != nil {
			return err
		}
		raw, err := c.PlanChange(cmd.Context(), m.change)
		if err != nil {
			return changeFailure(cmd, err)
		}
		var plan forecast.Forecast
		if err := json.Unmarshal(raw, &plan); err != nil {
			return fmt.Errorf("read the plan: %w", err)
		}
		if err := told(cmd, m.asJSON, raw, renderForecast(plan, newPalette(cmd.OutOrStdout()))); err != nil || m.only {
			return err
		}
		if len(plan.Refused) > 0 && !m.change.Force {
			return fmt.Errorf("nothing was changed: %s; add --force to accept that", printable(strings.Join(plan.Refused, "; ")))
		}
		if !m.yes && !agreed(cmd, "Begin?") {
			return errors.New("nothing was changed")
		}
		if err := c.ChangeMembers(cmd.Context(), m.change); err != nil {
			return changeFailure(cmd, err)
		}
		if m.asJSON {
			return nil
		}
		if len(plan.Refused) > 0 && len(m.change.Remove) > 0 {
			warn(cmd.ErrOrStderr(), "\nKeep your existing backups. If keys turn out to be missing, restore the last one.")
		}
		return told(cmd, false, nil, "\nthe change has begun; \"cartwheel cluster status\" says how far it is\n")
	})
}

// joinWaiting makes a change that names nothing that of all nodes that wait to join.
func (m *membersChange) joinWaiting(cmd *cobra.Command, c *client.Client) error {
	if n := m.change; len(n.Join)+len(n.Leave)+len(n.Remove)+len(n.Weight)+len(n.Zone) > 0 {
		return nil
	}
	now, err := c.Change(cmd.Context())
	if err != nil {
		return changeFailure(cmd, err)
	}
	for _, w := range now.Waiting {
		m.change.Join = append(m.change.Join, w.UUID)
	}
	if len(m.change.Join) == 0 {
		return errors.New("no node waits to join; start one with --join, or name another change with the flags of this command")
	}
	return nil
}

// agreed asks the operator.
func agreed(cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // without one: no
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// changeFailure turns the client's error into what it means for a change. Without a majority the exit code is that of
// a missed quorum.
func changeFailure(cmd *cobra.Command, err error) error {
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok {
		return fmt.Errorf("the answer is missing (%s); \"cartwheel cluster status\" says whether it was done", cause(e.Err))
	}
	if e, ok := errors.AsType[*client.QuorumError](err); ok && !notReady(e) {
		advice := "try again later"
		if strings.Contains(e.Message, "does not answer") {
			advice = `start that member and try again, or name all members that are dead for good in one "cartwheel cluster remove"`
		}
		warn(cmd.ErrOrStderr(), "cartwheel: not now: %s; %s", printable(plain(errors.New(e.Message))), advice)
		return codeError(exitQuorum)
	}
	if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status == http.StatusNotImplemented {
		return errors.New(e.Message)
	}
	if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status == http.StatusNotFound {
		return errors.New("the node runs a version that cannot change the members: upgrade all members first")
	}
	return err
}

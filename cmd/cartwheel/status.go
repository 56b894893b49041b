package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/verdict"

	"github.com/spf13/cobra"
)

func newStatusCmd(remote *remote) *cobra.Command {
	var show statusOutput
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Say whether the cluster is well, and show its members",
		Long: `status says first how the cluster is: what is wrong, since when, and what to do. "trouble" needs somebody;
"mending" is what the cluster sees to by itself. Below it are the members, and what the node that answered
knows of copies that are not where they belong.

With --check the words alone are printed, and the exit code is 0 if all is well, 6 if the cluster is mending, and
1 for trouble or if no node answers. With --watch they are followed until Ctrl-C, with both until all is well.`,
		Example: `  cartwheel status
  cartwheel status --check --watch && echo 'on to the next node'
  cartwheel status --json`,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if show.json && show.watch {
				return usagef("--json does not go with --watch")
			}
			return remote.with(func(c *client.Client) error {
				if show.watch {
					return show.follow(cmd, c)
				}
				s, err := show.read(cmd.Context(), c)
				if err != nil {
					return err
				}
				out := cmd.OutOrStdout()
				if err := show.print(out, newPalette(out), s); err != nil || !show.check {
					return err
				}
				return s.exit()
			})
		},
	}
	cmd.Flags().BoolVar(&show.check, "check", false, "only say whether all is well, and end with 0 if so")
	cmd.Flags().BoolVar(&show.watch, "watch", false, "show it again whenever it changes")
	addJSONFlag(cmd, &show.json)
	return cmd
}

// statusOutput says what of the status is printed, and how often.
type statusOutput struct{ json, check, watch bool }

// read asks a node for the status. With an error the status may be empty.
func (o statusOutput) read(ctx context.Context, c *client.Client) (clusterStatus, error) {
	view, err := c.Cluster(ctx)
	if err != nil {
		return clusterStatus{&client.Cluster{}}, err
	}
	s := clusterStatus{view}
	if !s.Ready && len(s.Members) == 0 && !o.json { // there is no ring to show
		return s, fmt.Errorf("%s is not ready: %s", printable(cmp.Or(s.Node, "the node")),
			printable(cmp.Or(s.NotReady, "the ring is not known yet")))
	}
	if s.Verdict == nil && o.check {
		return s, fmt.Errorf("%s is of an older version, which does not say whether all is well; "+
			"name another node with --endpoint", printable(cmp.Or(s.Node, "the node")))
	}
	return s, nil
}

func (o statusOutput) print(w io.Writer, p palette, s clusterStatus) error {
	if o.json {
		return printRaw(w, s.Raw)
	}
	text := s.findings(p)
	if !o.check {
		text = s.render(p)
	}
	_, err := io.WriteString(w, text)
	return err
}

// exit returns the error that ends "status --check".
func (s clusterStatus) exit() error { return exitOf(verdict.State(s.Verdict.State)) }

func exitOf(state verdict.State) error {
	switch state {
	case verdict.Well:
		return nil
	case verdict.Mending:
		return codeError(exitMending)
	}
	return codeError(exitFailed)
}

const (
	// watchPause is the time between two looks of "status --watch".
	watchPause = 2 * time.Second
	// clearScreen puts the cursor into the first line of an empty terminal.
	clearScreen = "\x1b[H\x1b[2J"
)

// follow prints the status again and again. A terminal shows the last one, with the time. Any other output gets a status
// only if its findings differ from those before. If no node answers, follow prints that and goes on.
func (o statusOutput) follow(cmd *cobra.Command, c *client.Client) error {
	out, before := cmd.OutOrStdout(), ""
	p := newPalette(out)
	for {
		s, err := o.read(cmd.Context(), c)
		if cmd.Context().Err() != nil {
			return o.interrupted(cmd.Context())
		}
		if client.Denied(err) {
			return err
		}
		var text strings.Builder
		now := s.kinds()
		if err != nil {
			now = sentence(err)
			fmt.Fprintln(&text, p.bad.Sprint(now))
		} else if err := o.print(&text, p, s); err != nil {
			return err
		}
		stamp := time.Now().Format("15:04:05") + "  "
		switch {
		case isTerminal(out):
			_, err = io.WriteString(out, clearScreen+stamp+"\n"+text.String())
		case now != before:
			_, err = io.WriteString(out, stamp+text.String())
		default:
			err = nil
		}
		if err != nil {
			return err
		}
		if o.check && s.Verdict != nil && s.exit() == nil {
			return nil
		}
		before = now
		select {
		case <-cmd.Context().Done():
			return o.interrupted(cmd.Context())
		case <-time.After(watchPause):
		}
	}
}

// interrupted returns the error with which watching ends when ctx does. There is none, unless --check waits for the cluster
// to be well.
func (o statusOutput) interrupted(ctx context.Context) error {
	if o.check {
		return ctx.Err()
	}
	return nil
}

// kinds names what is wrong, without words that change with the time.
func (s clusterStatus) kinds() string {
	text := fmt.Sprint(s.RingVersion, len(s.Members))
	if s.Verdict != nil {
		for _, f := range s.Verdict.Findings {
			text += " " + f.Kind + "=" + f.Member
		}
	}
	return text
}

// getJSON reads one of the cluster's JSON resources.
func (r *remote) getJSON(cmd *cobra.Command, path string, query map[string][]string, v any) error {
	return r.with(func(c *client.Client) error { return c.GetJSON(cmd.Context(), path, query, v) })
}

// printRaw prints the server's JSON as it is, with what this program does not know, indented.
func printRaw(w io.Writer, raw json.RawMessage) error {
	var b bytes.Buffer
	if err := json.Indent(&b, bytes.TrimSpace(raw), "", "  "); err != nil {
		return err
	}
	b.WriteByte('\n')
	_, err := w.Write(b.Bytes())
	return err
}

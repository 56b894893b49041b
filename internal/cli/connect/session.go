package connect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/base/userfile"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
)

// WithSessionFlag adds --session to a command that uses WithClient, and returns the command.
func (r *Remote) WithSessionFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&r.sessionFile, "session", "",
		"keep a session in this `file`, so that commands with the same file read their own writes at any --r")
	return cmd
}

// maxSessionFileBytes is far more than the 10,000 keys of a session usually need.
const maxSessionFileBytes = 256 << 20

// inSession calls do with a client that continues the session in the file at path, and then saves the
// session, even if do has failed. It does not call do if the file is unusable.
func inSession(c *client.Client, path string, do func(*client.Client) error) error {
	session := c.Session()
	if err := loadSession(session, path); err != nil {
		return exit.Usagef("cannot use the session file %s: %v", path, errmsg.Plain(err))
	}
	target, err := userfile.Resolve(path)
	if err != nil {
		return exit.Usagef("cannot write the session file %s: %v", path, err)
	}
	// The file is replaced by a rename, so that an interrupted command cannot leave half a session.
	next, err := userfile.Prepare(target, 0o600)
	if err != nil {
		return exit.Usagef("cannot write the session file %s: %v", path, err)
	}
	result := do(session.Client)
	_, err = next.WriteString(session.Export() + "\n")
	if err == nil {
		err = next.Commit()
	} else {
		err = errors.Join(err, next.Discard())
	}
	if err != nil {
		err = fmt.Errorf("the command has run, but its session could not be saved in %s: %w", path, err)
		return errors.Join(result, err)
	}
	return result
}

// loadSession imports the file at path. A missing or empty file is a new session.
func loadSession(session *client.Session, path string) error {
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("it is not a regular file")
	case info.Size() > maxSessionFileBytes:
		return errors.New("it is too large to be a session")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	// An editor may have added a byte order mark or line breaks.
	return session.Import(strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff")))
}

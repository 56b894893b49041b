package chaos

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// PipesEnvVar is the environment variable that gives a child process the descriptors of its two
// control pipes, one for updates and one for acknowledgements, such as "3,4".
const PipesEnvVar = "CARTWHEEL_CHAOS_FD"

// Links describes the faults on a node's outgoing links. Peers are identified by their addresses.
type Links struct {
	Cut    []string         `json:"cut"` // peers to which nothing is sent
	Delays map[string]Delay `json:"delays,omitempty"`
}

// linkUpdate is one line of JSON from the parent, which replaces all of the child's cuts and
// delays.
type linkUpdate struct {
	Seq uint64 `json:"seq"` // 1, 2, ...
	Links
}

// linkAck is the line of JSON with which the child acknowledges a linkUpdate.
type linkAck struct {
	Seq   uint64 `json:"seq"`             // the update that was applied
	Error string `json:"error,omitempty"` // why the update could not be parsed; Seq is then 0
}

// Controller lets a parent process set the cuts and delays of a child. Set must not be called
// concurrently. Close may be called at any time, and interrupts a Set in flight.
type Controller struct {
	updates   *os.File
	acks      *os.File
	ackReader *bufio.Reader // reads acks
	seq       uint64
	broken    error // set after a partial line, which makes the pipes unusable

	childEnds []*os.File
}

// Attach adds the control pipes to cmd, which must not have been started. The child must call
// [Inherit], and the caller must call [Controller.Started] after cmd.Start.
func Attach(cmd *exec.Cmd) (*Controller, error) {
	updatesRead, updatesWrite, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	acksRead, acksWrite, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create a pipe: %w", err), updatesRead.Close(), updatesWrite.Close())
	}
	c := &Controller{
		updates: updatesWrite, acks: acksRead, ackReader: bufio.NewReader(acksRead),
		childEnds: []*os.File{updatesRead, acksWrite},
	}
	const firstExtra = 3 // after standard input, output and error
	fd := firstExtra + len(cmd.ExtraFiles)
	cmd.ExtraFiles = append(cmd.ExtraFiles, c.childEnds...)
	cmd.Env = append(cmd.Environ(), fmt.Sprintf("%s=%d,%d", PipesEnvVar, fd, fd+1))
	return c, nil
}

// Started closes this process's copies of the child's pipe ends, so that Set notices when the child
// exits. Call it after cmd.Start, even if that failed.
func (c *Controller) Started() {
	for _, f := range c.childEnds {
		_ = f.Close() // this process wrote nothing to them, and a second Close does no harm
	}
}

// Set replaces all cuts and delays of the child, and returns when the child has applied them. It
// fails if the timeout expires or the child has exited. After an error, the update may or may not
// have been applied, and Set may be called again.
func (c *Controller) Set(links Links, timeout time.Duration) error {
	if c.broken != nil {
		return c.broken
	}
	c.seq++
	line, err := json.Marshal(linkUpdate{Seq: c.seq, Links: links})
	if err != nil {
		return fmt.Errorf("encode the network faults: %w", err)
	}
	deadline := time.Now().Add(timeout)
	if err := errors.Join(c.updates.SetWriteDeadline(deadline), c.acks.SetReadDeadline(deadline)); err != nil {
		return fmt.Errorf("set the deadline for applying the network faults: %w", err)
	}
	if k, err := c.updates.Write(append(line, '\n')); err != nil {
		return c.recordPipeError(k, fmt.Errorf("send the network faults to the node: %w", err))
	}
	for {
		response, err := c.ackReader.ReadBytes('\n')
		if err != nil {
			return c.recordPipeError(len(response), fmt.Errorf("wait for the node to confirm the network faults: %w", err))
		}
		var r linkAck
		if err := json.Unmarshal(response, &r); err != nil {
			return fmt.Errorf("parse the node's confirmation of the network faults: %w", err)
		}
		if r.Seq == c.seq {
			return nil
		}
		if r.Error != "" {
			return fmt.Errorf("the node rejected the network faults: %s", r.Error)
		}
		// Skip the late acknowledgement of an earlier Set that timed out.
	}
}

// recordPipeError returns err. If part of a line was transferred before the error, it also marks
// the controller as broken, because the next line could not be parsed.
func (c *Controller) recordPipeError(transferred int, err error) error {
	if transferred > 0 {
		c.broken = err
	}
	return err
}

// Close closes the pipes. The child keeps its last cuts and delays. Close may be called more than
// once.
func (c *Controller) Close() error {
	c.Started()
	return errors.Join(closeIfOpen(c.updates), closeIfOpen(c.acks))
}

// closeIfOpen closes f, and returns nil if f was already closed.
func closeIfOpen(f io.Closer) error {
	if err := f.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

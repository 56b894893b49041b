package chaos

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"cartwheel/internal/cluster/transport"
)

// firstUpdateTimeout limits the wait for the parent's first update.
const firstUpdateTimeout = 10 * time.Second

// Inherited is the child's counterpart of a [Controller]. It applies the parent's updates to a
// Network, and is safe for concurrent use.
type Inherited struct {
	network *Network
	updates *os.File
	acks    *os.File
	lines   *bufio.Scanner
	wg      sync.WaitGroup
}

// Inherit opens the control pipes and creates a Network on the operating system's sockets. fds is
// the value of [PipesEnvVar], and self is as in [New]. Inherit returns when it has applied the
// parent's first update, and applies later updates in the background until Close.
func Inherit(fds, self string) (*Inherited, error) {
	n, err := New(transport.TCP(), self)
	if err != nil {
		return nil, err
	}
	n.pumps.precise = true // real sockets run on the real clock
	in := &Inherited{network: n}
	first, second, _ := strings.Cut(fds, ",")
	if in.updates, err = inheritPipe(first, "states"); err != nil {
		return nil, badEnvError(fds, err)
	}
	if in.acks, err = inheritPipe(second, "receipts"); err != nil {
		return nil, errors.Join(badEnvError(fds, err), in.updates.Close())
	}
	if err := in.applyFirstUpdate(); err != nil {
		return nil, errors.Join(badEnvError(fds, err), in.Close())
	}
	in.wg.Go(func() {
		for more := true; more; {
			// EOF or a pipe error means that the parent has exited, so the node is about to stop
			// anyway. The last update stays in effect.
			more, _ = in.applyNextUpdate()
		}
	})
	return in, nil
}

// badEnvError wraps an error from using the pipes with the advice to unset PipesEnvVar.
func badEnvError(fds string, err error) error {
	return fmt.Errorf(`%s=%s was not set by "cartwheel dev --chaos" and must be unset: %w`, PipesEnvVar, fds, err)
}

// Network returns the network that the parent controls.
func (in *Inherited) Network() *Network { return in.network }

// Close closes the pipes and the network (see [Network.Close]). The last cuts stay in effect. Close
// may be called more than once.
func (in *Inherited) Close() error {
	err := errors.Join(closeIfOpen(in.updates), closeIfOpen(in.acks))
	in.wg.Wait()
	in.network.Close()
	return err
}

// applyFirstUpdate waits up to firstUpdateTimeout for the parent process to send the initial cuts
// and delays, and then applies and acknowledges them.
func (in *Inherited) applyFirstUpdate() error {
	if err := in.updates.SetReadDeadline(time.Now().Add(firstUpdateTimeout)); err != nil {
		return fmt.Errorf("wait for the initial network faults: %w", err)
	}
	in.lines = bufio.NewScanner(in.updates)
	more, err := in.applyNextUpdate()
	if !more && err == nil {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("apply the initial network faults: %w", err)
	}
	return in.updates.SetReadDeadline(time.Time{})
}

// applyNextUpdate reads one update from the parent, applies it, and acknowledges it. It returns
// false if a pipe is closed or has failed.
func (in *Inherited) applyNextUpdate() (more bool, err error) {
	if !in.lines.Scan() {
		return false, in.lines.Err()
	}
	response, err := in.network.applyUpdate(in.lines.Bytes())
	if _, writeErr := in.acks.Write(response); writeErr != nil {
		return false, writeErr
	}
	return true, err
}

// applyUpdate applies one line from the parent, and returns the encoded acknowledgement. An invalid
// line changes nothing.
func (n *Network) applyUpdate(line []byte) (response []byte, err error) {
	var s linkUpdate
	if err = json.Unmarshal(line, &s); err == nil && s.Seq == 0 {
		err = errors.New("the update has no sequence number")
	}
	var r linkAck
	if err != nil {
		r.Error = err.Error()
	} else {
		n.SetDelays(s.Delays) // first, so that the writers that a heal wakes see the new delays
		n.SetCuts(s.Cut)
		r.Seq = s.Seq
	}
	response, encodeErr := json.Marshal(r)
	return append(response, '\n'), errors.Join(err, encodeErr)
}

// inheritPipe opens an inherited file descriptor. It rejects anything but a pipe, because the
// number might otherwise refer to one of the Go runtime's own descriptors.
func inheritPipe(number, name string) (*os.File, error) {
	const stderr = 2
	fd, err := strconv.Atoi(number)
	if err != nil || fd <= stderr {
		return nil, fmt.Errorf("%q is not the number of an inherited descriptor", number)
	}
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", fd, err)
	}
	if st.Mode&syscall.S_IFMT != syscall.S_IFIFO {
		return nil, fmt.Errorf("descriptor %d is not a pipe", fd)
	}
	syscall.CloseOnExec(fd)
	// Non-blocking mode lets Close interrupt a blocked read.
	if err := syscall.SetNonblock(fd, true); err != nil {
		return nil, fmt.Errorf("descriptor %d: %w", fd, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

//go:build linux && (amd64 || arm64)

package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxCallBytes limits the bytes of one system call. The garbage collector cannot preempt a thread
// in a raw call, and has to wait for the call to return.
const maxCallBytes = 256 << 10

// wrapTCP returns a connection that uses raw system calls, or nc itself if it is not TCP.
func wrapTCP(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	rawConn, err := tcp.SyscallConn()
	if err != nil {
		return nc
	}
	c := &conn{TCPConn: tcp, raw: rawConn}
	c.in.attempt, c.out.attempt = c.in.tryRead, c.out.tryWrite
	return c
}

type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out ioState
}

// ioState is the state of the Read or the Write that is in progress on a connection. It is a
// reusable struct because a closure would cost an allocation per call.
type ioState struct {
	sync.Mutex
	attempt   func(fd uintptr) (over bool)
	remaining []byte
	errno     syscall.Errno
}

func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	n, err := c.in.run(c.raw.Read, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, c.toNetError("read", err)
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.out.run(c.raw.Write, p)
	return n, c.toNetError("write", err)
}

// toNetError converts an error of a read or write into the form that package net would return.
func (c *conn) toNetError(op string, err error) error {
	switch e := err.(type) {
	case syscall.Errno:
		return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, e)}
	case *net.OpError:
		e.Op = op
	}
	return err
}

// run performs one Read or Write of p, and returns the number of bytes transferred. await is the
// Read or Write method of the syscall.RawConn, which repeats the attempt whenever the socket
// becomes ready.
func (t *ioState) run(await func(try func(uintptr) bool) error, p []byte) (int, error) {
	t.Lock()
	defer t.Unlock()
	t.remaining, t.errno = p, 0
	err := await(t.attempt)
	n := len(p) - len(t.remaining)
	t.remaining = nil
	if err == nil && t.errno != 0 {
		err = t.errno
	}
	return n, err
}

// tryRead reads once, and returns false if the socket has no data yet.
func (t *ioState) tryRead(fd uintptr) bool {
	t.rawSyscall(syscall.SYS_RECVFROM, fd, 0)
	return t.errno != syscall.EAGAIN
}

// tryWrite writes as much as possible, and returns false if the socket's buffer is full.
func (t *ioState) tryWrite(fd uintptr) bool {
	for t.errno = 0; len(t.remaining) > 0 && t.errno == 0; {
		t.rawSyscall(syscall.SYS_SENDTO, fd, syscall.MSG_NOSIGNAL)
	}
	return t.errno != syscall.EAGAIN
}

// rawSyscall makes one recvfrom or sendto call, retrying after EINTR, and advances t.remaining.
// These calls skip the checks that read and write make for files.
func (t *ioState) rawSyscall(number, fd, flags uintptr) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		n, _, t.errno = syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(&t.remaining[0])), uintptr(min(len(t.remaining), maxCallBytes)), flags, 0, 0)
	}
	if t.errno == 0 {
		t.remaining = t.remaining[n:]
	}
}

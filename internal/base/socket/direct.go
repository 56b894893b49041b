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

// most is the most bytes of one call. The collector cannot stop a thread within a call, and waits for it.
const most = 256 << 10

// wrapTCP returns a connection that uses raw system calls, or nc itself if it is not TCP.
func wrapTCP(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nc
	}
	c := &conn{TCPConn: tcp, raw: raw}
	c.in.try, c.out.try = c.in.read, c.out.write
	return c
}

type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the Read, or the Write, that is under way. As a closure it would cost an allocation each time.
type transfer struct {
	sync.Mutex
	try   func(fd uintptr) (over bool)
	rest  []byte
	errno syscall.Errno
}

func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	n, err := c.in.run(c.raw.Read, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, c.named("read", err)
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.out.run(c.raw.Write, p)
	return n, c.named("write", err)
}

// named returns an error as package net has it.
func (c *conn) named(op string, err error) error {
	switch e := err.(type) {
	case syscall.Errno:
		return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, e)}
	case *net.OpError:
		e.Op = op
	}
	return err
}

// run tries until the transfer is over, and returns how many bytes of p it has moved.
func (t *transfer) run(await func(try func(uintptr) bool) error, p []byte) (int, error) {
	t.Lock()
	defer t.Unlock()
	t.rest, t.errno = p, 0
	err := await(t.try)
	n := len(p) - len(t.rest)
	t.rest = nil
	if err == nil && t.errno != 0 {
		err = t.errno
	}
	return n, err
}

func (t *transfer) read(fd uintptr) bool {
	t.call(syscall.SYS_RECVFROM, fd, 0)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) bool {
	for t.errno = 0; len(t.rest) > 0 && t.errno == 0; {
		t.call(syscall.SYS_SENDTO, fd, syscall.MSG_NOSIGNAL)
	}
	return t.errno != syscall.EAGAIN
}

// call moves some bytes. The calls of sockets spare the checks that read and write make for files.
func (t *transfer) call(number, fd, flags uintptr) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		n, _, t.errno = syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(&t.rest[0])), uintptr(min(len(t.rest), most)), flags, 0, 0)
	}
	if t.errno == 0 {
		t.rest = t.rest[n:]
	}
}

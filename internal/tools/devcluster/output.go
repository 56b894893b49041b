package devcluster

import (
	"bytes"
	"fmt"
	"io"
)

// maxLineBytes limits how much of an incomplete line is buffered. A longer line is split.
const maxLineBytes = 64 << 10

// prefixWriter forwards a node's log line by line, with the node's name as a prefix. It ignores
// write errors, so that a closed output does not stop the node.
type prefixWriter struct {
	out     io.Writer
	name    string
	partial []byte // the incomplete last line
}

// Write prints each complete line of b with the node's name as a prefix. It buffers an incomplete
// line until the line ends or reaches maxLineBytes. It never fails.
func (l *prefixWriter) Write(b []byte) (int, error) {
	l.partial = append(l.partial, b...)
	for {
		line, rest, ended := bytes.Cut(l.partial, []byte("\n"))
		if !ended && len(line) < maxLineBytes {
			return len(b), nil
		}
		l.writeLine(line)
		l.partial = rest
	}
}

func (l *prefixWriter) writeLine(line []byte) {
	_, _ = fmt.Fprintf(l.out, "%s | %s\n", l.name, bytes.TrimSuffix(line, []byte("\r")))
}

// Close flushes an incomplete last line.
func (l *prefixWriter) Close() error {
	if len(l.partial) > 0 {
		l.writeLine(l.partial)
		l.partial = nil
	}
	return nil
}

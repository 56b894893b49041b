package devcluster

import (
	"bytes"
	"fmt"
	"io"
)

// maxLine bounds what is kept of a line until its end comes. A longer one is cut in pieces.
const maxLine = 64 << 10

// nodeLines passes on what a node says, line by line, each with the node's name before it. A reader that has gone
// away must not stop the node, so errors of the writer are dropped.
type nodeLines struct {
	to   io.Writer
	name string
	rest []byte // of the last line, without its end
}

func (l *nodeLines) Write(b []byte) (int, error) {
	l.rest = append(l.rest, b...)
	for {
		line, rest, ended := bytes.Cut(l.rest, []byte("\n"))
		if !ended && len(line) < maxLine {
			return len(b), nil
		}
		l.say(line)
		l.rest = rest
	}
}

func (l *nodeLines) say(line []byte) {
	_, _ = fmt.Fprintf(l.to, "%s | %s\n", l.name, bytes.TrimSuffix(line, []byte("\r")))
}

// Close passes on a last line without an end.
func (l *nodeLines) Close() error {
	if len(l.rest) > 0 {
		l.say(l.rest)
		l.rest = nil
	}
	return nil
}

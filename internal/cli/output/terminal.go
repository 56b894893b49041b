// Package output formats what the commands print: tables, colours, JSON and progress. It also escapes control
// characters, so that text from a key, a file or a node cannot control the user's terminal.
package output

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// IsTerminal reports whether w is a terminal.
func IsTerminal(w any) bool {
	if e, ok := w.(*EscapingWriter); ok {
		w = e.raw
	}
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// TerminalWidth returns the number of columns of the terminal w, or 80 if that is unknown.
func TerminalWidth(w io.Writer) int {
	const usual = 80
	if f, ok := w.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return usual
}

// UseColour reports whether w is a terminal on which neither NO_COLOR nor TERM=dumb disables
// colours.
func UseColour(w io.Writer) bool {
	return IsTerminal(w) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// Warn writes a formatted line to w, which is normally standard error, with control characters
// escaped. Commands also use it for progress and summaries. A failure to write is ignored.
func Warn(w io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintln(w, EscapeControls(fmt.Sprintf(format, args...)))
}

// clearScreen moves the cursor to the top left corner and erases the terminal.
const clearScreen = "\x1b[H\x1b[2J"

// Redraw replaces the content of a terminal with text.
func Redraw(terminal io.Writer, text string) error {
	_, err := io.WriteString(Unescaped(terminal), clearScreen)
	if err == nil {
		_, err = io.WriteString(terminal, text)
	}
	return err
}

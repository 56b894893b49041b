package output

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLogLinesAreWrittenBeforeWriteReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		w := &LogWriter{out: &out}
		for _, line := range []string{"first\n", "second\n"} {
			fmt.Fprint(w, line)
			if got := out.String(); got != line {
				t.Errorf("the output is %q, want %q", got, line)
			}
			out.Reset()
		}
	})
}

func TestBlockedLogOutputDoesNotBlockTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, out := io.Pipe()
		w := &LogWriter{out: out}
		const lineSize, dropped = 1024, 7
		var want strings.Builder
		start := time.Now()
		kept := 1 + logBufferSize/lineSize // the line of the blocked write, and a full buffer
		for i := range kept + dropped {
			line := fmt.Sprintf("%0*d\n", lineSize-1, i)
			fmt.Fprint(w, line)
			if i < kept {
				want.WriteString(line)
			}
		}
		if waited := time.Since(start); waited != logWriteWait {
			t.Errorf("logging blocked for %v, want %v", waited, logWriteWait)
		}
		w.wait(logFlushWait) // must return although the output is still blocked

		go func() {
			w.wait(logFlushWait)
			fmt.Fprint(w, "recovered\n")
			out.Close()
		}()
		got, _ := io.ReadAll(reader)
		rest, ok := strings.CutPrefix(string(got), want.String())
		if !ok {
			t.Fatal("the buffered lines are missing or out of order")
		}
		if !strings.Contains(rest, "dropped log lines") || !strings.HasSuffix(rest, fmt.Sprintf("lines=%d\nrecovered\n", dropped)) {
			t.Errorf("the output after the buffered lines is %q", rest)
		}
	})
}

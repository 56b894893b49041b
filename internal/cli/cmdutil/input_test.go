package cmdutil

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestInterruptibleReadsEverything(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789"), 20000)
	for name, r := range map[string]io.Reader{
		"whole": bytes.NewReader(want), "by the byte": iotest.OneByteReader(bytes.NewReader(want[:5000])), "error with data": iotest.DataErrReader(bytes.NewReader(want)),
	} {
		want := want
		if name == "by the byte" {
			want = want[:5000]
		}
		got, err := io.ReadAll(NewInterruptibleReader(t.Context(), r))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v; want %d", name, len(got), err, len(want))
		}
	}
	boom := errors.New("boom")
	if _, err := io.ReadAll(NewInterruptibleReader(t.Context(), iotest.ErrReader(boom))); !errors.Is(err, boom) {
		t.Errorf("got %v", err)
	}
}

// Ctrl-C can end the writer of a pipe before the signal reaches the reader.
func TestLateSignalInterruptsTheEndOfAPipe(t *testing.T) {
	for text, grace := range map[string]time.Duration{"a\nhal": signalGrace, "a\nwhole\n": shortSignalGrace, "": shortSignalGrace} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(grace/2, cancel)

			if _, err := io.ReadAll(NewInterruptibleReader(ctx, strings.NewReader(text))); !errors.Is(err, context.Canceled) {
				t.Errorf("%q: got %v", text, err)
			}
		})
	}
}

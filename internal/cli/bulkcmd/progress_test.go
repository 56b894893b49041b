package bulkcmd

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cli/output"
)

func TestProgressLines(t *testing.T) {
	c := loadProgress{Stored: 900, Failed: 100, Bytes: 2500, Elapsed: 10 * time.Second}
	for size, want := range map[int64]string{
		-1:    "900 stored, 100 failed, 90 lines/s",
		10000: "900 stored, 100 failed, 90 lines/s, 25%, about 30s left",
		2500:  "900 stored, 100 failed, 90 lines/s, 100%, about 0s left",
	} {
		if got := c.formatLine(size); got != want {
			t.Errorf("size %d: %q, want %q", size, got, want)
		}
	}
	for want, c := range map[string]loadProgress{
		"0 stored, 0 failed":                                               {},
		"0 stored, 7 failed, retrying: why":                                {Failed: 7, Bytes: 50, Elapsed: time.Second, Retrying: errors.New("why")},
		"2 stored, 0 failed, 2 lines/s, 50%, about 1s left, retrying: why": {Stored: 2, Bytes: 50, Elapsed: time.Second, Retrying: errors.New("why")},
		"0 stored, 0 failed, retrying: no node responded (nobody home)":    {Retrying: fmt.Errorf("%w: nobody home", client.ErrUnreachable)},
	} {
		if got := c.formatLine(100); got != want {
			t.Errorf("%+v: %q, want %q", c, got, want)
		}
	}
	if got := (loadProgress{Stored: 10, Failed: 90, Elapsed: time.Second}).formatSpeed(); got != "1s, 10 lines/s" {
		t.Errorf("pace: %q", got)
	}
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		stop := showLoadProgress(&b, 10000, func() loadProgress { return c }, func() string { return "" })
		time.Sleep(2*output.LineInterval + time.Second)
		stop()
		if got := strings.Count(b.String(), "about 30s left\n"); got != 2 {
			t.Errorf("in 11 s: %q", b.String())
		}
		b.Reset()
		show, finish := newLoadBar(&b, 10000)
		show(c)
		finish()
		if !strings.Contains(b.String(), "900 stored, 100 failed, 90 lines/s") || !strings.Contains(b.String(), "25%") {
			t.Errorf("bar: %q", b.String())
		}
		b.Reset()
		show, finish = newLoadBar(&b, 10000)
		show(loadProgress{Bytes: 2500, Elapsed: time.Second, Retrying: errors.New(strings.Repeat("x", 2*maxRetryErrorLen))})
		finish()
		if s := b.String(); !strings.Contains(s, "0 failed, retrying: "+strings.Repeat("x", maxRetryErrorLen)+" ") || strings.Contains(s, "25%") {
			t.Errorf("bar that waits: %q", s)
		}
	})
}

// With --replace, a second load would overwrite the values that clients have written conditionally.
func TestReloadAdviceIsOnlyForOrdinaryTypes(t *testing.T) {
	for _, consistent := range []bool{false, true} {
		if got := (loadProgress{Stored: 1, Failed: 1, Consistent: consistent}).reloadAdvice(); (got == "") != consistent {
			t.Errorf("consistent is %v, and the advice is %q", consistent, got)
		}
	}
}

package smallfile

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestEndlessFileIsTruncatedAfterTheLimit(t *testing.T) {
	if data, err := Read("/dev/zero", 100_000); len(data) != 100_001 || err != nil {
		t.Errorf("got %d bytes, %v", len(data), err)
	}
}

func TestNamedPipe(t *testing.T) {
	for _, c := range []struct {
		opens, closes time.Duration
		want          string
	}{
		{time.Second, 5 * time.Second, "content"},
		{time.Hour, 0, "for writing within 3s"},
		{time.Second, time.Hour, "did not finish within 60s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			path, done := filepath.Join(t.TempDir(), "pipe"), make(chan struct{})
			if err := syscall.Mkfifo(path, 0o600); err != nil {
				t.Fatal(err)
			}
			go func() {
				defer close(done)
				time.Sleep(c.opens)
				if f, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil {
					f.WriteString("content")
					time.Sleep(c.closes)
					f.Close()
				}
			}()
			data, err := Read(path, 100)
			if string(data) != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %q, %v; want %q", data, err, c.want)
			}
			<-done
		})
	}
}

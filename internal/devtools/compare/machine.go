package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// fileSystem returns the type of the file system that holds dir, or "" if df cannot report it.
func fileSystem(ctx context.Context, dir string) string {
	out, err := exec.CommandContext(ctx, "df", "--output=fstype", dir).Output()
	if err != nil {
		return ""
	}
	_, kind, _ := strings.Cut(string(out), "\n")
	return strings.TrimSpace(kind)
}

// fsyncMicros returns the median time of an fsync after 1 KiB was appended to a file in dir.
func fsyncMicros(dir string) (micros float64, err error) {
	f, err := os.CreateTemp(dir, "fsync-")
	if err != nil {
		return 0, fmt.Errorf("time an fsync: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	var took []float64
	for range 50 {
		_, writeErr := f.Write(make([]byte, 1<<10))
		begin := time.Now()
		if err := errors.Join(writeErr, f.Sync()); err != nil {
			return 0, fmt.Errorf("time an fsync: %w", err)
		}
		took = append(took, float64(time.Since(begin).Nanoseconds())/1000)
	}
	return spreadOf(took).Median, nil
}

package storage

import (
	"log/slog"
	"strings"
	"testing"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/engine"
)

// refuseWithoutInodes returns the error and the log of a put on a disk that has no free inode.
func refuseWithoutInodes(t *testing.T, freeBytes int64) (refusal, logged string) {
	t.Helper()
	var log strings.Builder
	gate := spaceGate{db: &engine.Engine{Config: engine.Config{Log: slog.New(slog.NewTextHandler(&log, nil))}}}
	state := engine.DiskState{Free: freeBytes, MemTable: 8 << 20, Inodes: disk.Inodes{Total: 5000}}

	err := gate.admitLowOnSpace(&batch{disk: state}, engine.ClassValue, 1)
	if err == nil {
		t.Fatal("the put was admitted")
	}
	return err.Error(), log.String()
}

func TestLackOfInodesHasItsOwnRemedy(t *testing.T) {
	_, logged := refuseWithoutInodes(t, 1<<40)
	if !strings.Contains(logged, "until you remove other programs' files") {
		t.Errorf("the log has the wrong remedy: %s", logged)
	}
}

func TestDiskWithoutFreeBytesDoesNotBlameInodes(t *testing.T) {
	refusal, _ := refuseWithoutInodes(t, 0)
	if strings.Contains(refusal, "inodes") {
		t.Errorf("the error blames the inodes: %s", refusal)
	}
}

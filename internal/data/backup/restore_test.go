package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
)

// blockOf returns a block that consists only of a zstd header with the given uncompressed size.
func blockOf(size uint32) archive.Block {
	return archive.Block{Count: 1, Packed: binary.LittleEndian.AppendUint32([]byte("\x28\xb5\x2f\xfd\xa0"), size)}
}

func TestBlockTooLargeForTheNodeIsRefused(t *testing.T) {
	s := New(Config{MaxBlockBytes: BlockLimit(256 << 20), View: func() *cluster.View { return new(cluster.View) }})
	page, err := archive.Encode(archive.Header{Cluster: "c"}, blockOf(127<<20))
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Restore(t.Context(), page, Options{})
	if !errors.Is(err, ErrRequest) || !strings.Contains(fmt.Sprint(err), "unpacks to 127 MiB, but this node's limit is 32 MiB") {
		t.Errorf("got %v", err)
	}
	if BlockLimit(1<<30) != archive.MaxBytes {
		t.Error("a node with the memory that the error recommends does not restore every block")
	}
}

func TestLargeBlocksAreRestoredOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{MaxBlockBytes: archive.MaxBytes})
		release, err := s.admitBlock(t.Context(), blockOf(100<<20))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := s.admitBlock(ctx, blockOf(2<<20)); err != nil {
			t.Errorf("an ordinary block waited: %v", err)
		}
		if _, err := s.admitBlock(ctx, blockOf(100<<20)); err == nil {
			t.Error("a second large block did not wait")
		}
		release()
		if _, err := s.admitBlock(t.Context(), blockOf(100<<20)); err != nil {
			t.Error(err)
		}
	})
}

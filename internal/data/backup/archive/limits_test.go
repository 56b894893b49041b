package archive

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/ring"
	"cartwheel/vclock"

	"github.com/klauspost/compress/zstd"
)

func TestErrorNamesOtherFileFormats(t *testing.T) {
	for in, want := range map[string]string{
		"":                      "not a Cartwheel backup: it is empty",
		`{"key":"k","value":1}`: `it is JSON; use "cartwheel load"`,
		"key,value\n":           `it is text; use "cartwheel load"`,
		"\x1f\x8b\x08":          "unpack a compressed or archived backup first",
		"backups/monday/manifest" + strings.Repeat("\x00", 77): "unpack a compressed or archived backup first",
		"cartwheel backup 1\r\nH":                              "line endings were converted",
		"cartwheel back":                                       "truncated after 14 bytes",
	} {
		if _, err := NewReader(strings.NewReader(in)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.30q: got %v, want %q", in, err, want)
		}
	}
}

func TestHeaderLimits(t *testing.T) {
	manyFiles, _ := Encode(Header{Cluster: "c", Files: make([]uint32, maxPartitions+1)})
	manyGaps, _ := Encode(Header{Cluster: "c", Gaps: make([]Gap, maxPartitions+1)})
	long := binary.BigEndian.AppendUint32([]byte(magic+"H"), maxHeaderBytes+1)
	for _, in := range [][]byte{manyFiles, manyGaps, long} {
		if _, _, err := ReadPage(bytes.NewReader(in)); !strings.Contains(fmt.Sprint(err), "limit") {
			t.Errorf("%.60q: %v", in, err)
		}
	}
}

func TestBlockLimits(t *testing.T) {
	var c Codec
	pack := func(w vclock.Write) Block {
		var batch Batch
		batch.Add(Entry{ring.Key{Bucket: "b", Key: "k"}.Name(), vclock.Record{}.Put(w, vclock.NewActors(1)).Object})
		b, err := c.Pack(&batch, 0)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for _, size := range []int{0, 200, 1000, 1100, 16 << 20} {
		if _, err := c.Unpack(pack(vclock.Write{Value: make([]byte, size)})); err != nil {
			t.Errorf("a value of %d bytes: %v", size, err)
		}
	}

	var undeclared bytes.Buffer
	z, err := zstd.NewWriter(&undeclared, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write(make([]byte, 2*OrdinaryBytes)); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	frame := pack(vclock.Write{Value: make([]byte, 1<<16)}).Packed
	for name, b := range map[string]Block{
		"no declared size":  {Packed: undeclared.Bytes()},
		"many frames":       {Packed: slices.Repeat(frame, 100)},
		"too large":         {Packed: binary.LittleEndian.AppendUint32([]byte("\x28\xb5\x2f\xfd\xa0"), MaxBytes+1)},
		"too much metadata": pack(vclock.Write{Meta: make([]vclock.Pair, maxElements)}),
	} {
		if _, err := c.Unpack(b); !strings.Contains(fmt.Sprint(err), "limit") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package sizebench

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// bulkInput is a file for "cartwheel load". Each value follows from its record's number and from the
// version, so the checks need no memory for the data.
type bulkInput struct {
	path             string
	keys, valueBytes int
	version          uint64
}

func writeBulkInput(b *testing.B, version uint64) bulkInput {
	in := bulkInput{filepath.Join(b.TempDir(), "input.jsonl"), keyCount(b), setting(b, "VALUE_BYTES", 1000), version}
	file, err := os.Create(in.path)
	check(b, err)

	buffered := bufio.NewWriter(file)
	for i := range in.keys {
		fmt.Fprintf(buffered, "{\"key\":%q,\"value\":%s}\n", scatteredKey(i), in.value(i))
	}
	check(b, buffered.Flush())

	check(b, file.Sync()) // Otherwise the first job would share the disk with this file.
	check(b, file.Close())
	return in
}

// scatteredKey returns keys that are not in sorted order, and that end with their number.
func scatteredKey(i int) string {
	const goldenRatio = 0x9e3779b9
	return fmt.Sprintf("%08x-%d", uint32(i)*goldenRatio, i)
}

// value returns a JSON document of valueBytes, which holds random bytes in base64.
func (in bulkInput) value(i int) string {
	length := max(in.valueBytes-len(`{"v":""}`), 1)
	source := rand.NewPCG(uint64(i), in.version)

	var random []byte
	for base64.RawURLEncoding.EncodedLen(len(random)) < length {
		random = binary.LittleEndian.AppendUint64(random, source.Uint64())
	}
	return `{"v":"` + base64.RawURLEncoding.EncodeToString(random)[:length] + `"}`
}

// checkBucket counts the keys, and reads a sample from all replicas. A key with siblings fails, even
// if their values are equal.
func (in bulkInput) checkBucket(b *testing.B, n *e2e.Node) {
	const samples = 200
	checkKeyCount(b, n, in.keys)

	for i := 0; i < in.keys; i += max(1, in.keys/samples) {
		got, err := lab.Get("http://" + n.HTTP + "/buckets/" + bucket + "/keys/" + scatteredKey(i) + "?r=all")
		check(b, err)
		if string(got) != in.value(i) {
			b.Fatalf("the key %s has the value %.60q, want %.60q", scatteredKey(i), got, in.value(i))
		}
	}
}

func checkKeyCount(b *testing.B, n *e2e.Node, want int) {
	var got struct{ Count *int }
	n.GetJSON(b, "/buckets/"+bucket+"/keys?keys=count", &got)

	if got.Count == nil {
		b.Fatal("the response has no count")
	}
	if *got.Count != want {
		b.Fatalf("the bucket has %d keys, want %d", *got.Count, want)
	}
}

// checkExport checks that a file has exactly the input's records, sorted by key.
func (in bulkInput) checkExport(b *testing.B, path string) {
	file, err := os.Open(path)
	check(b, err)
	defer file.Close()

	count, previousKey := 0, ""
	for decoder := json.NewDecoder(file); decoder.More(); count++ {
		var record struct {
			Key   string
			Value json.RawMessage
		}
		check(b, decoder.Decode(&record))

		_, number, _ := strings.Cut(record.Key, "-")
		i, err := strconv.Atoi(number)
		check(b, err)

		isFromInput := i < in.keys && record.Key == scatteredKey(i) && string(record.Value) == in.value(i)
		if !isFromInput || record.Key <= previousKey {
			b.Fatalf("after the key %q, the export has the key %q with the value %.60q", previousKey, record.Key, record.Value)
		}
		previousKey = record.Key
	}

	if count != in.keys {
		b.Fatalf("the export has %d records, want %d", count, in.keys)
	}
}

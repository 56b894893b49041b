package largevalues

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// runTranscript runs the console blocks of a page, and compares their output.
func runTranscript(t *testing.T, page, dir string, env ...string) {
	t.Helper()
	session, err := e2e.ParseConsole(page)
	if err != nil {
		t.Fatal(err)
	}
	if problems := lab.RunScript(t, "set -o pipefail\n", session, dir, env...); len(problems) > 0 {
		t.Fatal(strings.Join(problems, "\n"))
	}
}

func runCommandsAt(t *testing.T, n *e2e.Node, dir, commands string) {
	t.Helper()
	e2e.RequireTools(t, "bash", "curl")
	runTranscript(t, "```console"+commands+"\n```\n", dir, "CARTWHEEL_ENDPOINT=http://"+n.HTTP, "ROOT="+lab.Root)
}

func TestCommandsHandleLargeValues(t *testing.T) {
	t.Parallel()
	runCommandsAt(t, lab.StartCluster(t, 1)[0], t.TempDir(), `
$ head -c 8000000 /dev/urandom > value
$ cartwheel put b k < value 2>&1 || echo refused
...the bucket property max_value_bytes can raise the limit...
refused
$ cartwheel props b max_value_bytes=8MB 2>&1 || true
...from 1 to 8000000, without a unit...
$ cartwheel props b max_value_bytes=8000000 changes=1h
$ cartwheel put b k < value
$ cartwheel get b k | cmp - value
$ test $(cartwheel watch b --since all --values --json --follow=false | wc -c) -gt 8000000
$ cartwheel export b > b.jsonl
$ cartwheel load copy b.jsonl 2>&1 || echo refused
...the bucket property max_value_bytes can raise the limit...
refused
$ cartwheel props copy --type consistent max_value_bytes=8000000
$ cartwheel load copy --type consistent b.jsonl
$ head -c 1000 value > resumed
$ curl -fsS -C - -o resumed $CARTWHEEL_ENDPOINT/v1/types/consistent/buckets/copy/keys/k
$ cmp resumed value
$ cartwheel props b max_value_bytes=10
$ cartwheel put b k small --replace=false
$ cartwheel export b > siblings.jsonl
$ cartwheel load b siblings.jsonl --replace || echo refused
refused
$ cartwheel export b | cmp - siblings.jsonl
$ cartwheel delete b k`)
}

// The first page of the export reaches its read limit several times, with and without a batch.
func TestExportContinuesAfterLargeValues(t *testing.T) {
	t.Parallel()
	runCommandsAt(t, lab.StartCluster(t, 1)[0], t.TempDir(), `
$ cartwheel props b max_value_bytes=8000000
$ for key in a c e f $'g\xff' h i j; do cartwheel put b $key small; done
$ for key in b d $'f\xff'; do head -c 5000000 /dev/zero | cartwheel put b $key; done
$ cartwheel export b | cut -d'"' -f4 | xargs
a b c d e f Zv8= Z/8= h i j`)
}

func TestLoadNeverKeepsOnlySomeLargeSiblings(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 2)
	dir := t.TempDir()
	runCommandsAt(t, nodes[0], dir, `
$ for bucket in b two three; do cartwheel props $bucket max_value_bytes=8000000; done`)

	// Each node accepts siblings while the other is down. As JSON strings, these values would have 48 MB each.
	nodes[1].Stop(t, syscall.SIGTERM)
	runCommandsAt(t, nodes[0], dir, `
$ for byte in '\1' '\2'; do head -c 8000000 /dev/zero | tr '\0' $byte | cartwheel put b k --w 1 --replace=false; done`)
	nodes[0].Stop(t, syscall.SIGTERM)
	nodes[1].Start(t)
	nodes[1].AwaitReady(t)
	runCommandsAt(t, nodes[1], dir, `
$ head -c 8000000 /dev/zero | cartwheel put b k --w 1 --replace=false`)
	e2e.Restart(t, nodes, nodes[0])

	runCommandsAt(t, nodes[0], dir, `
$ cartwheel export b 2>&1 > b.jsonl
warning: the export has 1 key with more than 16 MiB of siblings...
$ cartwheel load b b.jsonl
$ cartwheel export b | grep -o value_base64 | grep -c .
3
$ cartwheel load three b.jsonl 2>&1 || echo refused
...none was stored...cartwheel backup...
refused
$ cartwheel count three
0
$ cut -d'}' -f1,2 b.jsonl | sed 's/$/}]}/' | cartwheel load two -
$ cartwheel export two | grep -o value_base64 | grep -c .
2`)
}

func TestClientsHandleLargeValues(t *testing.T) {
	t.Parallel()
	n := lab.StartCluster(t, 1)[0]
	runCommandsAt(t, n, t.TempDir(), `
$ for bucket in go python js; do cartwheel props $bucket max_value_bytes=8000000 changes=1h; done`)
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir = filepath.Join(dir, "testdata")

	t.Run("python", func(t *testing.T) {
		e2e.RequirePython(t)
		runCommandsAt(t, n, dir, "\n$ PYTHONPATH=\"$ROOT/clients/python/src\" python3 -B large_values.py")
	})
	t.Run("js", func(t *testing.T) {
		e2e.RequireNodeJS(t)
		runCommandsAt(t, n, dir, "\n$ node large_values.mjs")
	})
	t.Run("go", func(t *testing.T) {
		c, err := client.New(client.Config{Endpoints: []string{n.HTTP}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		value := client.Value{Body: make([]byte, 8_000_000)}
		ops := []client.BatchOp{{Kind: client.BatchPut, Key: "k", Value: value}, {Kind: client.BatchGet, Key: "k"}}
		results, err := c.BatchDo(t.Context(), client.Bucket{Name: "go"}, ops, client.BatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if read := results[1]; read.Err != nil || string(read.Object.Values[0].Body) != string(value.Body) {
			t.Errorf("the batch has not returned its value; put: %v, get: %v", results[0].Err, read.Err)
		}
	})
}

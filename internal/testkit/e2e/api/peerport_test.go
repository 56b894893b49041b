package api

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// wrapHello prefixes the body with the magic bytes, the length and the checksum of a hello, which
// is the first message on a connection between nodes.
func wrapHello(body []byte) string {
	b := binary.BigEndian.AppendUint16([]byte("CWR1"), uint16(len(body)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	return string(append(b, body...))
}

// encodeHello returns a hello with the given protocol version, node UUID and cluster id, and with
// fixed values in the other fields.
func encodeHello(version uint16, node, cluster string) string {
	b := binary.BigEndian.AppendUint16(nil, version)
	b = binary.BigEndian.AppendUint16(b, version)
	b = binary.BigEndian.AppendUint64(b, 42)
	b = binary.BigEndian.AppendUint32(b, 256<<10)
	b = binary.BigEndian.AppendUint32(b, 128<<20)
	for _, s := range []string{node, cluster, "127.0.0.1:9"} {
		b = append(append(b, byte(len(s))), s...)
	}
	return wrapHello(b)
}

// encodeFrame returns a message of the peer protocol that consists of a single frame.
func encodeFrame(id uint64, kind, flags byte, payload []byte) string {
	body := binary.BigEndian.AppendUint64(nil, id)
	body = append(body, kind, flags)
	body = binary.BigEndian.AppendUint64(body, 1)    // ring version
	body = binary.BigEndian.AppendUint32(body, 1000) // timeout in milliseconds
	body = append(body, payload...)
	b := binary.BigEndian.AppendUint32(nil, uint32(len(body)+4))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	return string(append(b, body...))
}

// TestPeerPortGarbage sends invalid data to the peer port. The node must close each such connection
// and log the reason. It must keep serving, and must not allocate much memory for the data.
func TestPeerPortGarbage(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 2)
	n := nodes[0]
	cluster := n.ClusterView(t).ID
	const unknownUUID = "00000000-0000-4000-8000-000000000000"
	random := make([]byte, 4096)
	source := rand.NewPCG(1, 2)
	for i := range random {
		random[i] = byte(source.Uint64())
	}
	corruptHello := []byte(encodeHello(1, unknownUUID, cluster))
	corruptHello[len(corruptHello)-1] ^= 1
	corruptFrame := []byte(encodeFrame(1, 16, 0, random))
	corruptFrame[len(corruptFrame)-1] ^= 1

	for i, c := range []struct{ name, sent string }{
		{"HTTP", "GET / HTTP/1.1\r\nHost: n\r\n\r\n"},
		{"random bytes", string(random)},
		{"zeros", strings.Repeat("\x00", 4096)},
		{"hello with a wrong checksum", string(corruptHello)},
		{"hello of 65535 bytes", "CWR1\xff\xff\x00\x00\x00\x00" + strings.Repeat("x", 1000)},
		{"hello without content", wrapHello(nil)},
		{"hello with random content", wrapHello(random[:300])},
		{"hello of a later version", encodeHello(9, unknownUUID, cluster)},
		{"hello under this node's uuid", encodeHello(1, nodeUUID(t, n), cluster)},
		{"frame that announces 4 GiB", encodeHello(1, unknownUUID, cluster) + "\xff\xff\xff\xff" + string(random)},
		{"frame of no length", encodeHello(1, unknownUUID, cluster) + strings.Repeat("\x00", 64)},
		{"frame with a wrong checksum", encodeHello(1, unknownUUID, cluster) + string(corruptFrame)},
		{"frame with unknown flags", encodeHello(1, unknownUUID, cluster) + encodeFrame(1, 16, 0x80, random)},
		{"frame without id", encodeHello(1, unknownUUID, cluster) + encodeFrame(0, 16, 0, random)},
		{"response without a request", encodeHello(1, unknownUUID, cluster) + encodeFrame(1, 0, 1, random)},
		{"gossip stream of garbage", "CWG1" + string(random)},
	} {
		if i%5 == 4 { // Restart the node, because a process logs only five such errors per minute.
			n.Stop(t, os.Kill)
			n.Start(t)
			n.AwaitReady(t)
			n.AwaitAlive(t, 2)
		}
		t.Run(c.name, func(t *testing.T) {
			lines := strings.Count(n.Stderr.String(), "\n")
			conn := dial(t, n.Peer)
			if _, err := io.WriteString(conn, c.sent); err != nil && !isClosedByPeer(err) {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, conn); err != nil && !isClosedByPeer(err) {
				t.Fatalf("the connection is not closed: %v", err)
			}
			e2e.Eventually(t, e2e.ShortTimeout, "the node logs the error", func() error {
				if strings.Count(n.Stderr.String(), "\n") == lines {
					return errors.New("the log has no new line")
				}
				return nil
			})
			if err := n.CheckReady(); err != nil {
				t.Fatal(err)
			}
		})
	}

	t.Run("every kind of request with random content", func(t *testing.T) {
		conn := dial(t, n.Peer)
		if _, err := io.WriteString(conn, encodeHello(1, unknownUUID, cluster)); err != nil {
			t.Fatal(err)
		}
		r := bufio.NewReader(conn)
		skipHello(t, r)
		const kinds, perKind = 64, 8
		var sent strings.Builder
		for i := range uint64(kinds * perKind) {
			size := source.Uint64() % 200
			sent.WriteString(encodeFrame(i+1, byte(i/perKind), 0, random[size:2*size]))
		}
		if _, err := io.WriteString(conn, sent.String()); err != nil {
			t.Fatal(err)
		}
		for responses := 0; responses < kinds*perKind; {
			length, err := r.Peek(4)
			if err != nil {
				t.Fatalf("after %d responses: %v\n%s", responses, err, n.Stderr.String())
			}
			message := make([]byte, 4+binary.BigEndian.Uint32(length))
			if _, err := io.ReadFull(r, message); err != nil {
				t.Fatal(err)
			}
			if id := binary.BigEndian.Uint64(message[8:]); id != 0 { // Heartbeats have the id 0.
				responses++
			}
		}
	})

	t.Run("packets", func(t *testing.T) {
		conn, err := net.Dial("udp", n.Peer)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for i := range 500 {
			if _, err := conn.Write(random[:1+i]); err != nil {
				t.Fatal(err)
			}
			random[0]++ // The first byte is the message type.
		}
	})

	for _, node := range nodes {
		if !node.Running() {
			t.Fatalf("%s has exited:\n%s", node.Name, node.Stderr.String())
		}
		node.AwaitAlive(t, 2)
		if v := node.ClusterView(t); len(v.Members) != 2 || v.ID != cluster {
			t.Errorf("%s: %+v", node.Name, v)
		}
		node.MustPut(t, "/buckets/b/keys/after")
		if err := node.Stderr.CheckContains("panic"); err == nil {
			t.Errorf("%s panicked", node.Name)
		}
	}
	if _, err := os.Stat("/proc"); err == nil {
		e2e.CheckIdleMemory(t, []string{fmt.Sprint(n.Pid())})
	}
	if status := getStatus(t, n, "/buckets/b/keys/after"); status != http.StatusOK && status != http.StatusMultipleChoices {
		t.Errorf("status %d", status)
	}
}

// isClosedByPeer reports whether a connection error is anything but a timeout. It then means that
// the other side has closed or reset the connection.
func isClosedByPeer(err error) bool {
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

func nodeUUID(t *testing.T, n *e2e.Node) string {
	t.Helper()
	for _, m := range n.ClusterView(t).Members {
		if m.Name == n.Name {
			return m.UUID
		}
	}
	t.Fatalf("%s is not in its own ring", n.Name)
	return ""
}

// skipHello reads and discards the node's hello.
func skipHello(t *testing.T, r *bufio.Reader) {
	t.Helper()
	var fixed [10]byte
	if _, err := io.ReadFull(r, fixed[:]); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Discard(int(binary.BigEndian.Uint16(fixed[4:]))); err != nil {
		t.Fatal(err)
	}
}

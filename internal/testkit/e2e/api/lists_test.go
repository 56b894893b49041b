package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// The test kills nodes in the middle of key streams that are much longer than all buffers. If other
// owners have the remaining keys, the stream is complete. If no owner has them, the stream breaks
// off after an error that names the partitions. It also breaks off if the coordinator is killed. A
// stream must never look complete when it is not.
func TestKeyStreamsAreNeverSilentlyTruncated(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 3)
	setProps(t, nodes[0].HTTP, "/buckets/lone/props", `{"props":{"n_val":1}}`)
	// The keys that only n2 stores must also exceed the socket buffers. Otherwise the coordinator
	// could receive all of them before the kill.
	want, unreplicatedKeys := writeLongKeys(t, nodes[0], "whole", longKeyCount), writeLongKeys(t, nodes[0], "lone", 4*longKeyCount)

	unreplicated, replicated := openStream(t, nodes[0], "lone"), openStream(t, nodes[0], "whole")
	sorted := openStream(t, nodes[0], "whole&sort=true")
	nodes[1].Kill()
	for _, s := range []*keyStream{replicated, sorted} {
		if names, failure, err := s.readAll(); failure != "" || err != nil || !slices.Equal(slices.Sorted(slices.Values(names)), want) {
			t.Errorf("%s: %d keys of %d, error %q, %v", s.query, len(names), len(want), failure, err)
		}
	}
	names, failure, err := unreplicated.readAll()
	namesTheCause := strings.Contains(failure, "cannot be listed completely") && strings.Contains(failure, "n2")
	if !errors.Is(err, io.ErrUnexpectedEOF) || !namesTheCause || len(names) >= len(unreplicatedKeys) {
		t.Errorf("without the only owner of some keys: %d keys of %d, error %q, %v", len(names), len(unreplicatedKeys), failure, err)
	}

	interrupted := openStream(t, nodes[2], "whole")
	nodes[2].Kill()
	if names, failure, err := interrupted.readAll(); err == nil || errors.Is(err, io.EOF) && len(names) == len(want) {
		t.Errorf("the stream of a killed node ended cleanly with %d of %d keys and the error %q", len(names), len(want), failure)
	}
	t.Attr("list_after_kill", fmt.Sprintf("the list without an owner ended after %d of %d keys", len(names), len(unreplicatedKeys)))
}

// setProps sends a PUT request with bucket properties, which must succeed.
func setProps(t *testing.T, addr, path, body string) {
	t.Helper()
	req, err := http.NewRequest(http.MethodPut, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := lab.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		t.Fatalf("PUT %s: %s", path, resp.Status)
	}
}

const (
	longKeyCount = 2400
	// A list then has 6 MB, which is more than the node's pages and the client's small socket
	// buffers can hold.
	longKeyBytes = 2500
)

// writeLongKeys stores keys with long names, waits until the bucket counts all of them, and returns
// the sorted names.
func writeLongKeys(t *testing.T, n *e2e.Node, bucket string, keys int) (names []string) {
	t.Helper()
	for i := range keys {
		names = append(names, fmt.Sprintf("%06d", i)+strings.Repeat("x", longKeyBytes-6))
	}
	for lines := range slices.Chunk(names, 1000) {
		var body bytes.Buffer
		for _, name := range lines {
			fmt.Fprintf(&body, `{"op":"put","key":%q,"value":"v"}`+"\n", name)
		}
		resp, err := lab.HTTP.Post("http://"+n.HTTP+"/buckets/"+bucket+"/batch?w=1", "application/x-ndjson", &body)
		if err != nil {
			t.Fatal(err)
		}
		result, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if stored := bytes.Count(result, []byte(`"status":204`)); err != nil || stored != len(lines) {
			t.Fatalf("%d of %d were stored, %v: %.300s", stored, len(lines), err, result)
		}
	}
	e2e.Eventually(t, e2e.LongTimeout, "the bucket counts all keys", func() error {
		body, err := lab.Get("http://" + n.HTTP + "/buckets/" + bucket + "/keys?keys=count")
		if err != nil || string(bytes.TrimSpace(body)) != fmt.Sprintf(`{"count":%d}`, keys) {
			return fmt.Errorf("%s: %s, %v", bucket, body, err)
		}
		return nil
	})
	return names
}

// keyStream is a streamed key list whose first JSON object has been read.
type keyStream struct {
	query string
	body  *json.Decoder
	first []string
}

type keyChunk struct {
	Keys  []string
	Error string
}

// openStream requests a streamed key list with small socket buffers, and reads its first JSON
// object. The query is the bucket name, optionally followed by "&" and more parameters.
func openStream(t *testing.T, n *e2e.Node, query string) *keyStream {
	t.Helper()
	bucket, more, _ := strings.Cut(query, "&")
	httpClient := &http.Client{Transport: &http.Transport{
		ReadBufferSize: 4096, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err == nil {
				err = conn.(*net.TCPConn).SetReadBuffer(64 << 10)
			}
			return conn, err
		},
	}}
	resp, err := httpClient.Get("http://" + n.HTTP + "/buckets/" + bucket + "/keys?keys=stream&" + more)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	s := &keyStream{query: query, body: json.NewDecoder(resp.Body)}
	var o keyChunk
	if err := s.body.Decode(&o); err != nil || o.Error != "" {
		t.Fatalf("%s: the first object is %+v, %v", query, o, err)
	}
	s.first = o.Keys
	return s
}

// readAll reads the rest of the stream. It returns all keys, and the error message that the stream
// reported, if any. The error is nil if the stream ended properly, which is with an empty JSON
// object of keys or with an error message.
func (s *keyStream) readAll() (names []string, failure string, err error) {
	names = s.first
	for last := (keyChunk{Keys: s.first}); ; {
		var o keyChunk
		switch err := s.body.Decode(&o); {
		case errors.Is(err, io.EOF) && (last.Error != "" || len(last.Keys) == 0):
			return names, last.Error, nil
		case err != nil:
			return names, last.Error, fmt.Errorf("after %d keys: %w", len(names), err)
		case last.Error != "":
			return names, last.Error, errors.New("the stream continues after its error")
		}
		names, last = append(names, o.Keys...), o
	}
}

package backupjob

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

// fakeNode fakes a cluster of three partitions, each of which has one block with the given number
// of objects.
type fakeNode struct {
	objects int

	mu       sync.Mutex
	restored []string // the partition of each restored block
}

func (n *fakeNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var blocks []archive.Block
	if p := r.URL.Query().Get("partition"); p != "" && n.objects > 0 {
		blocks = append(blocks, archive.Block{Count: n.objects, Packed: []byte(p)})
	}
	body, err := archive.Encode(archive.Header{Cluster: "c", Partitions: 3, Bucket: []byte(r.URL.Query().Get("bucket"))}, blocks...)
	if r.Method == http.MethodPost {
		_, blocks, err = archive.ReadPage(r.Body)
		for _, b := range blocks {
			n.restored = append(n.restored, string(b.Packed))
		}
		body = fmt.Appendf(nil, `{"counts":{"restored":%d}}`, len(blocks)*n.objects)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

// newJob returns a job whose requests for pages go to a fake. The fake cluster reports no data loss.
func newJob(t *testing.T, to http.RoundTripper, endpoints ...string) *Job {
	asNode := func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/cluster/data-loss" {
			return &http.Response{StatusCode: http.StatusOK, Header: nodeHeader(nil), ContentLength: 2, Body: io.NopCloser(strings.NewReader("{}"))}, nil
		}

		response, err := to.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		response.Header, response.ContentLength = nodeHeader(response.Header), -1
		return response, nil
	}

	c, err := client.New(client.Config{HTTPClient: &http.Client{Transport: roundTripper(asNode)}, Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &Job{Client: c, Notify: func(string) {}, OnKey: func(backup.Outcome, string) error { return nil }}
}

// nodeHeader returns h with a field by which the client recognizes a node.
func nodeHeader(h http.Header) http.Header {
	marked := http.Header{"X-Cartwheel-Receipt": {""}}
	maps.Copy(marked, h)
	return marked
}

func TestEmptyBucketLeavesNoUnfinishedBackup(t *testing.T) {
	for _, next := range []string{"mistyped", "right"} {
		dir, j := t.TempDir(), newJob(t, &fakeNode{})
		j.Bucket = "mistyped"
		if err := j.Backup(t.Context(), dir, ""); err == nil {
			t.Fatal("the backup of an empty bucket succeeded")
		}
		j = newJob(t, &fakeNode{objects: 1})
		j.Bucket = next
		if err := j.Backup(t.Context(), dir, ""); err != nil || j.Progress().Counts[Objects] != 3 {
			t.Errorf("then the bucket %s with objects: %+v, %v", next, j.Progress(), err)
		}
	}
}

func TestSkipDamagedRestoresTheOtherFiles(t *testing.T) {
	dir, node := t.TempDir(), &fakeNode{objects: 1}
	if err := newJob(t, node).Backup(t.Context(), dir, ""); err != nil {
		t.Fatal(err)
	}
	restore := func(skip bool, stored string, wantTexts ...string) {
		t.Helper()
		j, notes := newJob(t, node), ""
		j.SkipDamaged, j.Notify, node.restored = skip, func(text string) { notes += text }, nil
		err := j.Restore(t.Context(), dir)
		if got := strings.Join(node.restored, ""); got != stored || err == nil || errors.As(err, new(*PartialError)) != (stored != "") {
			t.Errorf("skip %t: partitions %q are restored, %v; want %q and an error", skip, got, err, stored)
		}
		for _, text := range wantTexts {
			if got := fmt.Sprint(notes, err); !strings.Contains(got, text) {
				t.Errorf("skip %t: %q lacks %q", skip, got, text)
			}
		}
	}
	if os.Truncate(partitionFile(dir, 0), 30) != nil || os.Remove(partitionFile(dir, 2)) != nil {
		t.Fatal("cannot corrupt the files")
	}
	restore(false, "", "00000.cwb", "00002.cwb", "--skip-damaged")
	restore(true, "1", "00000.cwb", "00002.cwb", "2 of 3")
	// The manifest is required, because without its properties objects could go to the wrong
	// owners.
	if err := os.Truncate(filepath.Join(dir, manifestFile), 30); err != nil {
		t.Fatal(err)
	}
	restore(true, "", manifestFile)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Node a never responds. Node b responds to pings, but takes a minute per request, like a throttled
// node.
func TestFailoverFromUnresponsiveNodeButNotFromSlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &fakeNode{objects: 1}
		j := newJob(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			wait := time.Minute
			if r.URL.Host == "a" {
				wait = time.Hour
			} else if r.URL.Path == "/ping" {
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			}
			select {
			case <-time.After(wait):
				return node.RoundTrip(r)
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
		}), "a", "b")
		start := time.Now()
		if _, err := j.postRestore(t.Context(), archive.Header{Cluster: "c"}); err != nil || time.Since(start) > 90*time.Second {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

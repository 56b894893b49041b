package backupjob

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// overloadedNode refuses all buckets but "served" until the end of its overload.
type overloadedNode struct {
	end      time.Time
	refusals int
}

func (n *overloadedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Get("bucket") == "served" || time.Now().After(n.end) {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
	}

	n.refusals++
	header := http.Header{"X-Cartwheel-Error-Code": {"overloaded"}, "Retry-After": {"3"}}
	return &http.Response{StatusCode: http.StatusServiceUnavailable, Header: header, Body: http.NoBody}, nil
}

func TestJobOutlastsAnOverloadWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &overloadedNode{end: time.Now().Add(time.Minute)}
		j := newJob(t, node)
		j.RetryFor = 10 * time.Second
		send := func(bucket string) {
			err := j.Retry(t.Context(), j.RetryFor, func() error {
				return j.Client.RestorePage(t.Context(), url.Values{"bucket": {bucket}}, nil, new(any))
			})
			if err != nil {
				t.Errorf("%s: %v", bucket, err)
			}
		}

		var refused sync.WaitGroup
		refused.Go(func() { send("refused") })
		for ; time.Now().Before(node.end); time.Sleep(time.Second) {
			send("served")
		}
		refused.Wait()

		if node.refusals > 20 {
			t.Errorf("%d requests in a minute do not observe Retry-After", node.refusals)
		}
	})
}

func TestLastingOverloadIsNoReasonForAPartialBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t, &overloadedNode{end: time.Now().Add(time.Minute)})
		j.RetryFor = 10 * time.Second

		_, err := j.getPage(t.Context(), "c", 0, nil, "")
		if err == nil || strings.Contains(err.Error(), "--partial") {
			t.Errorf("got the error %v", err)
		}
	})
}

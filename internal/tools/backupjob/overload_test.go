package backupjob

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// overloadedNode refuses all paths but /served until the end of its overload.
type overloadedNode struct {
	end      time.Time
	refusals int
}

func (n *overloadedNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/served" || time.Now().After(n.end) {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}

	n.refusals++
	header := http.Header{"X-Cartwheel-Error-Code": {"overloaded"}, "Retry-After": {"3"}}
	return &http.Response{StatusCode: http.StatusServiceUnavailable, Header: header, Body: http.NoBody}, nil
}

func TestJobOutlastsAnOverloadWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &overloadedNode{end: time.Now().Add(time.Minute)}
		j := newJob(node)
		j.RetryFor = 10 * time.Second
		send := func(path string) {
			r := request{method: http.MethodPost, path: path, timeout: time.Minute, read: func(io.Reader) error { return nil }}
			if err := j.sendWithRetries(t.Context(), r); err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}

		var refused sync.WaitGroup
		refused.Go(func() { send("/refused") })
		for ; time.Now().Before(node.end); time.Sleep(time.Second) {
			send("/served")
		}
		refused.Wait()

		if node.refusals > 20 {
			t.Errorf("%d requests in a minute do not observe Retry-After", node.refusals)
		}
	})
}

func TestLastingOverloadIsNoReasonForAPartialBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(&overloadedNode{end: time.Now().Add(time.Minute)})
		j.RetryFor = 10 * time.Second

		_, err := j.getPage(t.Context(), "c", 0, nil, "")
		if err == nil || strings.Contains(err.Error(), "--partial") {
			t.Errorf("got the error %v", err)
		}
	})
}

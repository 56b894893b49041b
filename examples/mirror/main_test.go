package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestMirrorResumesAndStartsAgain(t *testing.T) {
	// Each request takes the next feed. A request that is not in the script gets status 400.
	script := make(chan [2]string, 4)
	script <- [2]string{"all", `{"key":"a","status":200,"value":"1"} {"key":"%FF","status":200,"value":"2"} {"cursor":"c1","caught_up":true}`}
	script <- [2]string{"c1", `{"key":"a","status":404} {"cursor":"c2","caught_up":true}`}
	script <- [2]string{"c2", `{"error":"trimmed","status":410}`}
	script <- [2]string{"all", `{"key":"b","status":200,"value":"3"} {"key":"c","status":200,"expires":"2001-01-01T00:00:00Z"} {"cursor":"c3","caught_up":true}`}
	close(script)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		step := <-script
		if r.FormValue("since") != step[0] {
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = io.WriteString(w, step[1])
	}))
	defer node.Close()
	path := filepath.Join(t.TempDir(), "copy.json")
	for _, want := range []string{`[%FF="2" a="1"]`, `[%FF="2"]`, `[b="3"]`} {
		var out strings.Builder
		if err := run(t.Context(), []string{node.URL}, "b", path, true, &out); err != nil || !strings.HasSuffix(out.String(), want+"\n") {
			t.Fatalf("got %q and the error %v, want the copy %s", &out, err, want)
		}
	}
}

package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommandsFailAgainstAMaintenancePage(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<html>Back soon</html>")
	}))
	defer srv.Close()
	for _, args := range [][]string{
		{"put", "b", "k", "v"}, {"cluster", "pause"},
		{"backup", filepath.Join(t.TempDir(), "all.cwb"), "--retry-for", "1ms"},
	} {
		r := cartwheel(t, "", append(args, "--endpoint", srv.URL)...)
		r.expect(t, strings.Join(args, " "), exitFailed, "", "does not come from a Cartwheel node", "any proxy in between")
	}
}

package bulkcmd_test

import (
	"io"
	"net/http"
	"path/filepath"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/clitest"
)

// Scripts tell complete, failed and partial backups apart by the exit code.
func TestExitCodeOfAPartialBackup(t *testing.T) {
	srv := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := archive.Header{Cluster: "c", Partitions: 2}
		switch q := r.URL.Query(); {
		case r.URL.Path == "/ping": // The client checks that a node has sent the JSON responses.
			_, _ = io.WriteString(w, "OK")
			return
		case r.URL.Path != "/backup":
			_, _ = io.WriteString(w, `{"counts":{}}`)
			return
		case q.Get("partition") != "1":
		case q.Has("partial"):
			h.Gaps = []archive.Gap{{Partition: 1, Reason: "too few owners could be read for n_val 3: member n2: it is down"}}
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		page, err := archive.Encode(h)
		if err != nil {
			t.Error(err)
		}
		_, _ = w.Write(page)
	}))
	t.Setenv(config.EndpointVariable, srv.URL)
	dir := filepath.Join(t.TempDir(), "backup")
	const gap = "gap in partition 1: too few owners could be read for n_val 3: member n2: it is down\n"
	const summary = "cartwheel: the backup is partial: objects may be missing from 1 partition\n"
	clitest.Run(t, "", "backup", dir, "--retry-for", "0").Expect(t, "backup", 1, "", "use --partial to back up the data that can be read")
	clitest.Run(t, "", "backup", dir, "--retry-for", "0", "--partial").Expect(t, "partial backup", 7, "", gap, summary)
	clitest.Run(t, "", "restore", dir, "--dry-run").Expect(t, "dry run", 7, "", gap, summary)
	clitest.Run(t, "", "restore", dir).Expect(t, "restore", 7, "", gap, summary)
}

package recovery

import (
	"testing"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/storage"
)

func TestDiagnose(t *testing.T) {
	fsync := &datadir.StoreInfo{Run: 7, Durability: storage.Fsync.String()}
	osOnly := &datadir.StoreInfo{Run: 7, Durability: storage.OS.String()}
	for _, c := range []struct {
		name     string
		startup  Startup
		recovers bool
		cause    dataloss.Cause
	}{
		{"first start", Startup{}, false, ""},
		{"directory that predates the metadata file", Startup{LastRun: 5}, false, ""},
		{"clean shutdown", Startup{Expected: fsync, LastRun: 7, CleanShutdown: true}, false, ""},
		{"killed", Startup{Expected: fsync, LastRun: 7}, false, ""},
		{"older copy", Startup{Expected: fsync, LastRun: 5, CleanShutdown: true}, true, dataloss.StoreLost},
		{"the store's record of its run is lost", Startup{Expected: fsync}, true, dataloss.StoreLost},
		{"older copy from the same run", Startup{Expected: osOnly, LastRun: 7, CleanShutdown: true, RolledBack: true}, true, dataloss.StoreLost},
		{"emptied", Startup{Expected: fsync, Emptied: true}, true, dataloss.StoreLost},
		{"os, clean shutdown", Startup{Expected: osOnly, LastRun: 7, CleanShutdown: true}, false, ""},
		{"os, killed", Startup{Expected: osOnly, LastRun: 7}, true, dataloss.UncleanStop},
		{"os, older copy", Startup{Expected: osOnly, LastRun: 5, CleanShutdown: true}, true, dataloss.StoreLost},
		{"state file lost", Startup{Expected: fsync, LastRun: 7, StateFileLost: true}, true, ""},
		{"state file lost, older copy", Startup{Expected: fsync, LastRun: 5, StateFileLost: true}, true, dataloss.StoreLost},
	} {
		if reason, cause := Diagnose(c.startup); (reason != "") != c.recovers || cause != c.cause {
			t.Errorf("%s: got reason %q and cause %q; want recovery %t and cause %q", c.name, reason, cause, c.recovers, c.cause)
		}
	}
}

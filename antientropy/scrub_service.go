package antientropy

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/pinned"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// ScrubFile is the metadata file that holds the [ScrubState].
const ScrubFile = "scrub.json"

// ScrubReport is the state of one member's scrub. It is the response between nodes, and also part of
// the admin API: docs/reference/admin-api.md explains the fields.
type ScrubReport struct {
	Name       string `json:"name"`
	Error      string `json:"error,omitempty"`
	Partitions int    `json:"partitions"`
	Round      Round  `json:"round,omitzero"`
	Last       Round  `json:"last,omitzero"`
	Repairing  int    `json:"repairing"`
	Unrepaired int    `json:"unrepaired"`
	DataLoss   int    `json:"data_loss"`
}

var (
	scrubStatusEndpoint = rpc.Endpoint[rpc.None, ScrubReport]{
		Kind: cluster.KindScrub, Data: rpc.NoObjects, Request: rpc.Empty(), Response: rpc.JSON[ScrubReport](),
	}
	scrubNowEndpoint = rpc.Endpoint[rpc.None, ScrubReport]{
		Kind: cluster.KindScrubNow, Data: rpc.NoObjects, Request: rpc.Empty(), Response: rpc.JSON[ScrubReport](),
	}
)

// ScrubService runs a [Scrubber] on a node's store, and lets operators inspect and start the scrubs
// of all members.
type ScrubService struct {
	*Scrubber
	countDataLoss func() int
	hung          func() error // see storage.Store.Hung
}

// NewScrubService returns a service that resumes the scrub that is saved in files. countDataLoss
// returns the number of unacknowledged data-loss reports.
func NewScrubService(m *Manager, store *storage.Store, files datadir.Files, countDataLoss func() int) *ScrubService {
	state, err := datadir.LoadJSON[ScrubState](files, ScrubFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Warn("could not read the saved progress of the scrub; starting a new scrub", "err", err)
	}
	return &ScrubService{NewScrubber(m, storeScrubDisk{store, files, m.cfg.View}, state), countDataLoss, store.Hung}
}

// Register registers the endpoints that report and start this node's scrub.
func (s *ScrubService) Register(server *rpc.Server) {
	scrubStatusEndpoint.Handle(server, func(context.Context, string, rpc.None) (ScrubReport, error) {
		return s.localReport(), nil
	})
	scrubNowEndpoint.Handle(server, func(context.Context, string, rpc.None) (ScrubReport, error) {
		if err := s.hung(); err != nil { // Force would wait for the disk.
			return ScrubReport{}, err
		}
		if err := s.Force(); err != nil {
			return ScrubReport{}, err
		}
		return s.localReport(), nil
	})
}

// localReport describes this node's scrub. The node that collects the reports fills in the name.
func (s *ScrubService) localReport() ScrubReport {
	status := s.Status()
	report := ScrubReport{
		Partitions: status.Partitions, Round: status.Round, Last: status.Last,
		Repairing: status.Repairing, Unrepaired: status.Unrepaired, DataLoss: s.countDataLoss(),
	}
	if status.Err != nil {
		report.Error = pinned.Reveal(status.Err.Error())
	}
	return report
}

// CollectReports returns a report for each member that has not been force-removed. If startNow is
// true, each member first starts a forced scrub. The ring must be known.
func (s *ScrubService) CollectReports(ctx context.Context, startNow bool) []ScrubReport {
	endpoint := scrubStatusEndpoint
	if startNow {
		endpoint = scrubNowEndpoint
	}
	v := s.cfg.View()
	results := endpoint.Broadcast(ctx, s.cfg.Call, rpc.AllMembers(v), 0, rpc.None{})
	reports := make([]ScrubReport, len(results))
	for i, r := range results {
		member, _ := v.Ring.Index(r.Node)
		reports[i] = r.Response
		reports[i].Name = v.Ring.Members()[member].Name
		if rpc.IsUnresponsive(r.Err) {
			reports[i].Error = "the member is unresponsive"
		} else if r.Err != nil {
			reports[i].Error = r.Err.Error()
		}
	}
	return reports
}

// storeScrubDisk implements [ScrubDisk] with a node's store and data directory.
type storeScrubDisk struct {
	store *storage.Store
	files datadir.Files
	view  func() *cluster.View
}

func (d storeScrubDisk) Save(state ScrubState) error {
	return datadir.SaveJSON(d.files, ScrubFile, state)
}

// Tables implements [ScrubDisk]. It divides the store's tables into parts shares, verifies the
// share with the index part, and rewrites the corrupt tables. It returns how many were corrupt, and
// how many of those could not be rewritten. If there are no other replicas, it first quarantines a
// copy of each corrupt table.
func (d storeScrubDisk) Tables(ctx context.Context, part, parts int, wait func(int) error) (damaged, left int, err error) {
	// Without other replicas, a corrupt table is kept, because its records exist nowhere else.
	v := d.view()
	replicated := !slices.ContainsFunc(v.Levels, func(n int) bool { return len(v.Ring.Holders(uint16(part), n)) <= 1 })
	// The scan of the partition follows, and then checks the blob files on the disk.
	if err := d.store.EvictBlobFiles(uint16(part), wait); err != nil {
		return 0, 0, err
	}
	return d.store.Verify(ctx, storage.Verify{Part: part, Parts: parts, Keep: !replicated, Wait: wait})
}

// Hints implements [ScrubDisk]. It calls visit for each stored hint of the partition, with the UUID
// of the hint's owner, its object and any read error. It stops at the first error from visit or
// from the scan.
func (d storeScrubDisk) Hints(partition uint16, visit func(string, vclock.Object, error) error) error {
	for _, h := range d.store.Hints() {
		var visitErr error
		err := d.store.Scan(storage.Scan{Hint: h.Owner, Partition: partition, Visit: func(i storage.Item) bool {
			visitErr = visit(h.Owner, i.Object, i.Err)
			return visitErr == nil
		}})
		if err := errors.Join(err, visitErr); err != nil {
			return err
		}
	}
	return nil
}

package scan

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// This file translates between the range read and the messages with which [cluster.PreviousRelease]
// reads indexes and backups. That release shares the other messages, but has no pages with values.

// isPrevious reports whether a member has said in the survey that it runs the previous release.
func (r *run) isPrevious(member int) bool { return r.states != nil && r.states[member].IsPrevious }

// forPrevious returns the mode to request from the previous release. Rows without values are read one by one.
func (m mode) forPrevious() mode {
	switch m {
	case liveObjects:
		return keysSorted
	case allObjects:
		return keysWithVersions
	}
	return m
}

func previousEndpoint[Req, Resp any](kind cluster.Kind, request rpc.Codec[Req], response rpc.Codec[Resp]) rpc.Endpoint[Req, Resp] {
	return rpc.Endpoint[Req, Resp]{Kind: kind, Data: rpc.ServesPartitions, HoldGrace: true, MaxServeTime: time.Minute, Request: request, Response: response}
}

var (
	indexStateEndpoint = previousEndpoint(cluster.KindIndexState,
		rpc.Binary(ErrMalformed, IndexTarget.Append, ReadIndexTarget), rpc.Binary(ErrMalformed, indexState.append, readIndexState))
	indexPageEndpoint = previousEndpoint(cluster.KindIndexPage, rpc.Binary(ErrMalformed, appendIndexRequest, readIndexRequest), rpc.Bytes())

	backupRequestCodec  = rpc.Binary(ErrMalformed, backupRequest.append, readBackupRequest)
	backupStateEndpoint = previousEndpoint(cluster.KindBackupState, backupRequestCodec, rpc.JSON[backupState]())
	backupScanEndpoint  = previousEndpoint(cluster.KindBackupScan, backupRequestCodec, rpc.Bytes())
)

func (s *Surveyor) registerForPrevious(server *rpc.Server) {
	indexStateEndpoint.Handle(server, s.serveIndexState)
	backupStateEndpoint.Handle(server, s.serveBackupState)
}

func (s *Server) registerForPrevious(server *rpc.Server) {
	indexPageEndpoint.Handle(server, s.serveIndexPage)
	backupScanEndpoint.Handle(server, s.serveBackupScan)
}

// completePreviousState adds what the previous release leaves out of its state. hintOwners may have hints in any partition.
func (s *Surveyor) completePreviousState(ctx context.Context, v *cluster.View, member string, q Question, hintOwners []string, state *MemberState) error {
	hinted := PartitionSet(slices.Repeat([]byte{0xff}, v.Ring.Partitions()/8+1))

	switch {
	case q.Index != nil:
		reported, err := indexStateEndpoint.Call(ctx, s.Call, member, *q.Index)
		state.Index, state.Hints = &reported.IndexState, reported.hints
		return err
	case q.Partition != nil:
		reported, err := backupStateEndpoint.Call(ctx, s.Call, member, backupRequest{ringVersion: v.Ring.Version(), partition: *q.Partition})
		if err != nil {
			return err
		}
		state.DataLoss, hintOwners = reported.DataLoss, reported.HintOwners
	}

	state.Hints = map[string]PartitionSet{}
	for _, owner := range hintOwners {
		state.Hints[owner] = hinted
	}
	return nil
}

// pageOfPrevious fetches a page in mode indexHits or records, and returns it as an encoded response.
func pageOfPrevious(ctx context.Context, call cluster.Call, member string, req *request) ([]byte, error) {
	fetch := fetchIndexPage
	if req.mode == records {
		fetch = fetchBackupPage
	}

	resp, err := fetch(ctx, call, member, req)
	if resp.from == "" {
		resp.finished = len(req.partitions)
	}
	return resp.encode(), err
}

// pageForPrevious builds a page, and calls visit for each name on it. It returns the start of the next page, or "".
func (s *Server) pageForPrevious(ctx context.Context, req *request, visit func(name string, payload []byte)) (next string, err error) {
	serveErr := s.servePage(ctx, req, nil, func(resp *response) {
		next, err = resp.from, resp.toError(req)
		for rows := wire.Read(resp.names, ErrMalformed); rows.Len() > 0; {
			visit(rows.Text(), rows.Bytes())
		}
	})
	return next, errors.Join(serveErr, err)
}

func (resp *response) add(name string, payload []byte) {
	resp.names = wire.AppendBytes(wire.AppendBytes(resp.names, name), payload)
	resp.count++
}

type indexState struct {
	IndexState
	unavailable PartitionSet
	hints       map[string]PartitionSet
}

func (s indexState) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBool(wire.AppendBool(b, s.Differs), s.IsReady), s.Permille)
	b = wire.AppendUint(wire.AppendBytes(b, s.unavailable), len(s.hints))
	for _, owner := range slices.Sorted(maps.Keys(s.hints)) {
		b = wire.AppendBytes(wire.AppendBytes(b, owner), s.hints[owner])
	}
	if s.IsPaused {
		b = wire.AppendBool(b, true)
	}
	return b
}

func readIndexState(r *wire.Reader) indexState {
	s := indexState{IndexState{Differs: r.Bool(), IsReady: r.Bool(), Permille: int(r.Uint(1000))}, r.Bytes(), map[string]PartitionSet{}}
	for range r.Count(2) {
		owner := r.Text()
		s.hints[owner] = r.Bytes()
	}
	s.IsPaused = r.Len() > 0 && r.Bool()
	return s
}

func (s *Surveyor) serveIndexState(_ context.Context, _ string, target IndexTarget) (indexState, error) {
	v := s.View()
	if v == nil {
		return indexState{}, rpc.ErrNoRing
	}

	local := s.localState(Question{Index: &target})
	state := indexState{IndexState: *local.Index, hints: local.Hints}
	for p := range v.Ring.Partitions() {
		if s.IsUnavailable(uint16(p)) {
			state.unavailable.Add(uint16(p))
		}
	}
	return state, nil
}

const maxIndexPageBytes = 512 << 10

func appendIndexRequest(req *request, b []byte) []byte {
	b = wire.AppendUint(req.indexTarget().Append(b), req.ringVersion)
	b = wire.AppendUint(b, int(req.terms.Visibility))
	for _, s := range []string{req.terms.Low, req.terms.High, req.terms.Regex, max(req.from, req.start)} {
		b = wire.AppendBytes(b, s)
	}
	b = wire.AppendUint(wire.AppendUint(b, req.maxNames), min(req.pageBytes, maxIndexPageBytes))

	var withObjects PartitionSet
	if req.terms.WithObjects {
		withObjects = setOf(req.partitions)
	}
	b = wire.AppendBytes(wire.AppendBytes(b, setOf(req.partitions)), withObjects)
	return wire.AppendUint(b, uint64(req.scanTime))
}

func readIndexRequest(r *wire.Reader) *request {
	target := ReadIndexTarget(r)
	req := &request{mode: indexHits, typ: string(target.Type), bucket: string(target.Bucket), nVal: target.NVal, ringVersion: r.Uint(math.MaxUint64)}
	req.terms = Terms{Field: string(target.Field), Index: target.ID, Visibility: uint8(r.Uint(math.MaxUint8)), Low: r.Text(), High: r.Text(), Regex: r.Text()}
	req.from, req.maxNames, req.pageBytes = r.Text(), int(r.Uint(math.MaxInt)), int(r.Uint(maxIndexPageBytes))
	req.partitions = PartitionSet(r.Bytes()).List()
	req.terms.WithObjects = len(r.Bytes()) > 0
	req.scanTime = int64(r.Uint(math.MaxInt64))
	return req
}

// A page of an index has its next position, the number of hits, and the position and the fields of each hit.

func (s *Server) serveIndexPage(ctx context.Context, _ string, req *request) ([]byte, error) {
	var hits []byte
	count := 0
	next, err := s.pageForPrevious(ctx, req, func(position string, hit []byte) {
		hits = append(wire.AppendBytes(hits, position), hit...)
		count++
	})
	return append(wire.AppendUint(wire.AppendBytes(nil, next), count), hits...), err
}

func fetchIndexPage(ctx context.Context, call cluster.Call, member string, req *request) (resp response, err error) {
	page, err := indexPageEndpoint.Call(ctx, call, member, req)
	if err != nil {
		return resp, err
	}

	r := wire.Read(page, ErrMalformed)
	resp.from = r.Text()
	for range r.Count(12) {
		resp.add(r.Text(), readReportedHit(&r).append(nil))
	}
	return resp, r.End()
}

type backupRequest struct {
	ringVersion, placement uint64
	partition              uint16
	bucket, after          string // the name of a bucket's empty key or "", and the name after which the page starts
	wantsHints             bool
}

func (q backupRequest) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(wire.AppendUint(b, q.ringVersion), q.placement)
	b = wire.AppendBytes(wire.AppendBytes(wire.AppendUint(b, q.partition), q.bucket), q.after)
	b = wire.AppendUint(b, 0) // the number of names to fetch
	if q.wantsHints {
		b = wire.AppendBool(b, true)
	}
	return b
}

func readBackupRequest(r *wire.Reader) backupRequest {
	q := backupRequest{ringVersion: r.Uint(math.MaxUint64), placement: r.Uint64(), partition: uint16(r.Uint(math.MaxUint16)), bucket: r.Text(), after: r.Text()}
	r.Uint(0)
	q.wantsHints = r.Len() > 0 && r.Bool()
	return q
}

type backupState struct {
	Refusal    string         `json:"unfit,omitempty"` // why the member's replica must not be read
	HintOwners []string       `json:"hinted,omitempty"`
	RootHashes map[int]uint64 `json:"sums,omitempty"` // by n_val, where known
	DataLoss   string         `json:"loss,omitempty"`
}

func (s *Surveyor) serveBackupState(_ context.Context, _ string, q backupRequest) (backupState, error) {
	v := s.View()
	if v == nil {
		return backupState{}, rpc.ErrNoRing
	}

	local := s.localState(Question{NVals: v.Levels, Partition: &q.partition}).toMemberState()
	state := backupState{HintOwners: hintedOwners([]MemberState{local}, q.partition), RootHashes: map[int]uint64{}, DataLoss: local.DataLoss}
	if v.At(q.ringVersion) == nil || v.Placement != q.placement {
		state.Refusal = "the node has a different ring version or different n_val settings"
	}

	for _, n := range v.Levels {
		switch hash := local.RootHash(n, q.partition); hash {
		case HashRecovering:
			state.Refusal = "the node " + local.problem(hash)
		case HashUnknown:
		default:
			state.RootHashes[n] = uint64(hash)
		}
	}
	return state, nil
}

// A page of a backup has the name after which the next page starts, and then up to maxBackupRecords names and objects.
const maxBackupRecords = 1024

func (s *Server) serveBackupScan(ctx context.Context, _ string, q backupRequest) ([]byte, error) {
	v := s.cfg.View()
	if v == nil {
		return nil, rpc.ErrNoRing
	}

	req := request{
		mode: records, ringVersion: q.ringVersion, placement: q.placement, partitions: []uint16{q.partition}, start: q.after + "\x00",
		nVal:      slices.MaxFunc(v.Levels, coverage.ByReplicas(v.Ring)),
		pageBytes: valuePageFactor * maxPageBytes, maxNames: maxBackupRecords,
	}
	if key, err := ring.ParseName(q.bucket); err == nil {
		req.typ, req.bucket = key.Type, key.Bucket
	}

	hintOwners := []string{""}
	if q.wantsHints {
		hintOwners = s.cfg.Store.HintOwners()
	}

	merged, end := map[string]vclock.Object{}, ""
	for _, req.hintsFor = range hintOwners {
		next, err := s.pageForPrevious(ctx, &req, func(name string, encoded []byte) {
			o, _ := vclock.DecodeObject(slices.Clone(encoded)) // This node has just encoded it.
			merged[name], _ = vclock.MergeOrLater(merged[name], o)
		})
		if err != nil {
			return nil, err
		}
		if next != "" && (end == "" || next < end) {
			end = next
		}
	}
	return encodeBackupPage(merged, end), nil
}

// encodeBackupPage encodes the first objects whose names are below end. An end of "" has no bound.
func encodeBackupPage(objects map[string]vclock.Object, end string) []byte {
	var page response
	after := nameBefore(end)

	for i, name := range slices.Sorted(maps.Keys(objects)) {
		if end != "" && name >= end {
			break
		}
		page.add(name, objects[name].Append(nil))

		isFull := i+1 == maxBackupRecords || len(page.names) > 2*valuePageFactor*maxPageBytes
		if isFull {
			after = name
			break
		}
	}
	return append(wire.AppendBytes(nil, after), page.names...)
}

func fetchBackupPage(ctx context.Context, call cluster.Call, member string, req *request) (resp response, err error) {
	wanted := newNameRange(records, req.typ, req.bucket, req.prefix, req.start)
	from := max(req.from, wanted.low)

	q := backupRequest{req.ringVersion, req.placement, req.partitions[0], strings.TrimSuffix(wanted.prefix, req.prefix), nameBefore(from), req.hintsFor != ""}
	page, err := backupScanEndpoint.Call(ctx, call, member, q)
	if err != nil {
		return resp, err
	}

	r := wire.Read(page, ErrMalformed)
	if after := r.Text(); after != "" && strings.HasPrefix(after, wanted.prefix) {
		resp.from = after + "\x00"
	}
	for r.Len() > 0 && r.Err() == nil {
		if name, object := r.Text(), r.Bytes(); name >= from && strings.HasPrefix(name, wanted.prefix) {
			resp.add(name, object)
		}
	}
	return resp, r.End()
}

// nameBefore returns a name below bound, such that no record lies between the two.
func nameBefore(bound string) string {
	const longerThanAnyName = 9 << 10

	if bound == "" {
		return ""
	}
	rest, last := bound[:len(bound)-1], bound[len(bound)-1]
	if last == 0 {
		return rest
	}
	return rest + string([]byte{last - 1}) + strings.Repeat("\xff", max(0, longerThanAnyName-len(bound)))
}

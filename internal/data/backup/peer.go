package backup

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/ring"
	"cartwheel/vclock"
)

var (
	errMalformed = errors.New("malformed backup message")
	errUnsure    = errors.New("the node is recovering, and may lack acknowledged writes until anti-entropy has finished")
)

// question is the payload of all three questions about a partition.
type question struct {
	ring, placement uint64 // as the sender has them
	partition       uint16
	bucket, after   string    // of KindBackupScan
	versions        []version // of KindBackupCopies
	hints           bool      // KindBackupScan is to read the member's hints instead of its own records
}

// version names a copy that the sender has.
type version struct {
	name   string
	digest uint64
}

func (q *question) encode() []byte {
	b := binary.BigEndian.AppendUint64(wire.AppendUint(nil, q.ring), q.placement)
	b = wire.AppendBytes(wire.AppendBytes(wire.AppendUint(b, q.partition), q.bucket), q.after)
	b = wire.AppendUint(b, len(q.versions))
	for _, v := range q.versions {
		b = binary.BigEndian.AppendUint64(wire.AppendBytes(b, v.name), v.digest)
	}
	if q.hints { // A version that cannot scan hints rejects the extra byte.
		b = wire.AppendBool(b, true)
	}
	return b
}

func decodeQuestion(b []byte) (question, error) {
	r := wire.Read(b, errMalformed)
	q := question{ring: r.Uint(math.MaxUint64), placement: r.Uint64(), partition: uint16(r.Uint(math.MaxUint16)), bucket: r.Text(), after: r.Text()}
	for range r.Uint(archive.MaxEntries) {
		q.versions = append(q.versions, version{r.Text(), r.Uint64()})
	}
	q.hints = r.Len() > 0 && r.Bool()
	return q, r.End()
}

// Serve answers a member's question. It waits for the disk.
func (s *Service) Serve(kind cluster.Kind, payload []byte) (answer []byte, err error) {
	q, err := decodeQuestion(payload)
	if err != nil {
		return nil, err
	}
	v := s.cfg.View()
	if kind == cluster.KindBackupStanding {
		return s.serveStanding(v, &q)
	}
	if kind == cluster.KindBackupScan && q.hints {
		return s.serveHints(&q)
	}
	if err := s.unfit(v, &q); err != nil {
		return nil, err
	}
	if kind == cluster.KindBackupScan {
		answer, err = s.serveScan(v, v.At(q.ring), &q)
	} else {
		answer, err = s.serveCopies(v, &q)
	}
	// A doubt may have come meanwhile, and copies that others own by now may have gone.
	return answer, cmp.Or(err, s.unfit(s.cfg.View(), &q))
}

// unfit returns why this node's copies are no answer to the question.
func (s *Service) unfit(v *cluster.View, q *question) error {
	switch {
	case v == nil:
		return errNoRing
	case v.At(q.ring) == nil:
		return errors.New("the node has a different ring version")
	case int(q.partition) >= v.Ring.Partitions():
		return errMalformed
	case v.Placement != q.placement:
		return errors.New("the node has different n_val settings in its bucket properties")
	case s.cfg.Unsure(q.partition):
		return errUnsure
	}
	return nil
}

// standing is the answer to KindBackupStanding, as JSON.
type standing struct {
	Unfit  string         `json:"unfit,omitempty"`
	Hinted []string       `json:"hinted,omitempty"` // members for which it keeps hints of the partition
	Sums   map[int]uint64 `json:"sums,omitempty"`   // by n_val, where there is a tree
	Loss   string         `json:"loss,omitempty"`   // see Config.DataLoss
}

func (s *Service) serveStanding(v *cluster.View, q *question) ([]byte, error) {
	hinted, err := s.cfg.Hinted(q.partition)
	if err != nil {
		return nil, err
	}
	if err := s.unfit(v, q); err != nil {
		return json.Marshal(standing{Unfit: err.Error(), Hinted: hinted, Loss: s.cfg.DataLoss()})
	}
	sums := map[int]uint64{}
	for _, n := range v.Levels {
		if sum, ok := s.cfg.Sum(q.partition, n); ok {
			sums[n] = sum
		}
	}
	return json.Marshal(standing{Hinted: hinted, Sums: sums, Loss: s.cfg.DataLoss()})
}

func decodeStanding(b []byte) (st standing, err error) {
	err = json.Unmarshal(b, &st)
	return st, err
}

// scanned is the answer to KindBackupScan.
type scanned struct {
	next    string // the last name that was looked at; "": there are no more
	entries []archive.Entry
}

func (p scanned) encode() []byte {
	var batch archive.Batch
	for _, e := range p.entries {
		batch.Add(e)
	}
	return batch.Append(wire.AppendBytes(nil, p.next))
}

func (s *Service) serveScan(v *cluster.View, r *ring.Ring, q *question) ([]byte, error) {
	self := v.SelfIn(r)
	// A misplaced record misses writes and deletes.
	owned := func(name string) bool { return slices.Contains(readers(r, q.partition, v.N(name)), self) }
	page, err := scanPage(q, owned, func(after string, visit Visitor) error {
		return s.cfg.Store.Scan(q.partition, after, nil, visit)
	})
	return page.encode(), err
}

// serveHints responds with the next hints of a partition, merged over all owners that they are stored for.
func (s *Service) serveHints(q *question) ([]byte, error) {
	owners, err := s.cfg.Hinted(q.partition)
	if err != nil {
		return nil, err
	}
	var merged scanned
	for _, owner := range owners {
		page, err := scanPage(q, func(string) bool { return true }, func(after string, visit Visitor) error {
			return s.cfg.ScanHints(owner, q.partition, after, visit)
		})
		if err != nil {
			return nil, err
		}
		batch, next := mergePages([]scanned{merged, page})
		merged = scanned{next, batch.Entries}
	}
	return merged.encode(), nil
}

// scanPage reads the next page of the records that scan visits, and keeps those that are wanted.
func scanPage(q *question, wanted func(name string) bool, scan func(after string, visit Visitor) error) (scanned, error) {
	var (
		batch  archive.Batch
		next   string
		damage error
		looked int
	)
	err := scan(max(q.after, q.bucket), func(name string, o vclock.Object, err error) bool {
		if name != "" && !strings.HasPrefix(name, q.bucket) { // a damaged record may have no name
			return false
		}
		if err != nil {
			damage = fmt.Errorf("%s: %w; if no other owner can repair this key, restore it, overwrite it or delete it", pathOf(name), err)
			return false
		}
		if wanted(name) {
			batch.Add(archive.Entry{Name: name, Object: o})
		}
		if looked++; batch.Full() || looked == archive.MaxEntries {
			next = name
		}
		return next == ""
	})
	return scanned{next, batch.Entries}, cmp.Or(err, damage)
}

func decodeScanned(b []byte) (scanned, error) {
	r := wire.Read(b, errMalformed)
	next := r.Text()
	entries, err := archive.DecodeEntries(r.Rest())
	return scanned{next, entries}, cmp.Or(r.Err(), err)
}

// copiesBytes ends an answer to KindBackupCopies. The sender asks again for the rest.
const copiesBytes = 2 << 20

// serveCopies answers with a field for each of the first names: the copy, or nothing if the sender has the same.
//
// A corrupt record counts as missing if it was the only replica. No repair can bring it back, and the restore replaces it.
func (s *Service) serveCopies(view *cluster.View, q *question) (b []byte, err error) {
	for _, v := range q.versions {
		o, err := s.cfg.Store.Get(q.partition, v.name)
		if err != nil && !(errors.Is(err, s.cfg.ErrCorrupt) && len(readers(view.At(q.ring), q.partition, view.N(v.name))) == 1) {
			return nil, err
		}
		if !o.Missing() && o.Digest() == v.digest {
			b = wire.AppendBytes(b, "")
		} else if b = o.Append(wire.AppendUint(b, o.Size())); len(b) >= copiesBytes {
			break
		}
	}
	return b, nil
}

// decodeCopies returns at least one copy, or an error.
func decodeCopies(b []byte, asked []archive.Entry) (copies []vclock.Object, err error) {
	r := wire.Read(b, errMalformed)
	for _, e := range asked {
		if field := r.Bytes(); len(field) > 0 {
			e.Object = cluster.ReadObject(&r, field)
		}
		if copies = append(copies, e.Object); r.Len() == 0 {
			break
		}
	}
	return copies, r.End()
}

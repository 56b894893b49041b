package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// ExplainResponse is the answer of /cluster/explain.
type ExplainResponse struct {
	Type       string      `json:"type"`
	Bucket     string      `json:"bucket"`
	Key        string      `json:"key"`
	Partition  uint16      `json:"partition"`
	Ring       uint64      `json:"ring_version"`
	NVal       int         `json:"n_val"`
	N          int         `json:"n"`          // effective
	Preference []string    `json:"preference"` // names of all members, owners first
	Owners     []ownerView `json:"owners"`
	Read       outlookView `json:"read"`  // what a read of the key would come to now, with the levels of the query or the bucket's
	Write      outlookView `json:"write"` // the same for a write
}

// outlookView is what a request would come to.
type outlookView struct {
	OK       bool     `json:"ok"`
	Perhaps  bool     `json:"perhaps,omitempty"` // it depends on what members keep that stand in for owners
	Asked    []string `json:"asked"`             // owners that would answer; of a read as many as it needs
	StandIns []string `json:"stand_ins"`
	Level    string   `json:"level,omitempty"` // that would be missed
	Got      int      `json:"got,omitempty"`
	Want     int      `json:"want,omitempty"`
	MayMiss  []string `json:"may_miss,omitempty"` // vtags of values that too few owners have for a read to be sure of them
}

func outlook(o quorum.DryRun, members []ring.Member) outlookView {
	v := outlookView{OK: o.OK, Perhaps: o.Perhaps, Asked: []string{}, StandIns: []string{}, Level: o.Level, Got: o.Got, Want: o.Want}
	for _, m := range o.Asked {
		v.Asked = append(v.Asked, members[m].Name)
	}
	for _, m := range o.StandIns {
		v.StandIns = append(v.StandIns, members[m].Name)
	}
	for _, d := range o.Misses {
		v.MayMiss = append(v.MayMiss, d.Tag())
	}
	return v
}

type ownerView struct {
	Name     string        `json:"name"`
	UUID     string        `json:"uuid"`
	Alive    bool          `json:"alive"`
	Error    string        `json:"error,omitempty"` // the copy is not known; nothing below is set
	Missing  bool          `json:"missing,omitempty"`
	Digest   string        `json:"digest,omitempty"` // equal digests: equal copies
	Clock    []entryView   `json:"clock,omitempty"`
	Siblings []siblingView `json:"siblings,omitempty"`
}

type entryView struct {
	Run     string `json:"run"` // 16 hexadecimal digits
	Epoch   uint64 `json:"epoch"`
	Counter uint64 `json:"counter"`
}

type siblingView struct {
	VTag        string    `json:"vtag"`
	Dot         entryView `json:"dot"`
	Time        time.Time `json:"time"`
	Deleted     bool      `json:"deleted,omitempty"` // a tombstone, or a value that has expired
	Expires     string    `json:"expires,omitempty"`
	ContentType string    `json:"content_type,omitempty"`
	Bytes       int       `json:"bytes"`
}

var explainRules = &web.QueryRules{Request: "this request", Private: true,
	Names: slices.Concat(objects.QuorumParams, []string{"type", "bucket", "key"})}

// getExplain shows where a key lives and what each of its owners holds. The key is in the
// query: bucket, key and, optionally, type.
func (g *Group) getExplain(c *web.Context, r *http.Request) *web.Error {
	key, e := web.QueryKey(r)
	if e = cmp.Or(e, g.router.CheckType(key)); e != nil {
		return e
	}
	present := g.cfg.Node.Ring()
	if present == nil {
		return web.NotReady()
	}
	bucket := g.cfg.Properties.Set().Bucket(key.Type, key.Bucket)
	options, e := objects.ParseOptions(r.URL.RawQuery, bucket, g.cfg.Timeout, g.cfg.MaxTimeout)
	if e != nil {
		return e
	}
	n := options.N
	copies, err := g.cfg.Coordinator.Explain(r.Context(), key, n)
	var read, write quorum.DryRun
	if err == nil {
		read, write, err = g.cfg.Coordinator.Outlook(key, options, options, copies)
	}
	if err != nil {
		e, _ := web.ClassifyError(err)
		return e
	}
	s, members := g.cfg.Node.Status(), present.Members()
	p := present.Partition(key.Name())
	v := ExplainResponse{Type: key.Type, Bucket: key.Bucket, Key: key.Key, Partition: p, Ring: present.Version(),
		NVal: n, N: present.EffectiveN(n), Owners: []ownerView{}}
	for _, m := range present.Preference(p) {
		v.Preference = append(v.Preference, members[m].Name)
	}
	for _, replica := range copies {
		// The ring may have changed since this function read it.
		if i := replica.Member; i >= 0 && i < len(members) {
			v.Owners = append(v.Owners, owner(members[i], s.Members[members[i].UUID].Alive, replica))
		}
	}
	v.Read, v.Write = outlook(read, members), outlook(write, members)
	c.JSON(http.StatusOK, v)
	return nil
}

func owner(m ring.Member, alive bool, c quorum.OwnerReplica) ownerView {
	v := ownerView{Name: m.Name, UUID: m.UUID, Alive: alive}
	if c.Err != nil {
		v.Error = c.Err.Error()
		return v
	}
	if v.Missing = c.Object.Missing(); v.Missing {
		return v
	}
	v.Digest = strconv.FormatUint(c.Object.Digest(), 16)
	for _, d := range c.Object.Clock {
		if !d.IsMark() {
			v.Clock = append(v.Clock, entry(d))
		}
	}
	for _, s := range c.Object.At(time.Now()).Siblings {
		v.Siblings = append(v.Siblings, siblingView{VTag: s.Dot.Tag(), Dot: entry(s.Dot), Time: s.Time.Wall(),
			Deleted: s.Deleted, Expires: objects.FormatExpiry(s.Expiry), ContentType: s.ContentType, Bytes: len(s.Value)})
	}
	return v
}

// entry writes the run in hexadecimal: it is 64 random bits, more than a JSON number of most
// readers can carry.
func entry(d vclock.Dot) entryView {
	return entryView{Run: fmt.Sprintf("%016x", d.Actor.Run), Epoch: d.Actor.Epoch, Counter: d.Counter}
}

package admin

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// ExplainResponse is the response of /cluster/explain.
type ExplainResponse struct {
	Type       string      `json:"type"`
	Bucket     string      `json:"bucket"`
	Key        string      `json:"key"`
	Partition  uint16      `json:"partition"`
	Ring       uint64      `json:"ring_version"`
	Consistent bool        `json:"consistent,omitempty"` // the key is linearizable
	NVal       int         `json:"n_val"`
	PerZone    bool        `json:"per_zone,omitempty"` // every zone has NVal replicas
	N          int         `json:"n"`                  // the effective number of replicas, which the cluster's size may limit
	Preference []string    `json:"preference"`         // the names of all members, starting with the owners
	Owners     []ownerView `json:"owners"`
	Read       dryRunView  `json:"read"`  // the predicted outcome of a read, with the query's or the bucket's quorums
	Write      dryRunView  `json:"write"` // the predicted outcome of a write
}

// dryRunView is the predicted outcome of a request.
type dryRunView struct {
	OK        bool     `json:"ok"`
	Perhaps   bool     `json:"perhaps,omitempty"` // the outcome depends on the hints that fallback nodes store
	Asked     []string `json:"asked"`             // the owners that would respond; for a read, only as many as it needs
	Fallbacks []string `json:"stand_ins"`
	Level     string   `json:"level,omitempty"` // the quorum that would be missed
	Got       int      `json:"got,omitempty"`
	Want      int      `json:"want,omitempty"`
	MayMiss   []string `json:"may_miss,omitempty"` // the vtags of values that a read may miss, because too few owners have them
}

// newDryRunView converts the predicted outcome of a read or write into its JSON form, which
// identifies members by name.
func newDryRunView(o quorum.DryRun, members []ring.Member) dryRunView {
	v := dryRunView{OK: o.OK, Perhaps: o.Perhaps, Level: o.Level, Got: o.Got, Want: o.Want}
	v.Asked = namesOfMembers(members, o.Asked)
	v.Fallbacks = namesOfMembers(members, o.StandIns)
	for _, d := range o.Misses {
		v.MayMiss = append(v.MayMiss, d.Tag())
	}
	return v
}

// namesOfMembers returns the names of the members with the given indices. It omits an index that is
// out of range, because the index may come from a newer ring than members.
func namesOfMembers(members []ring.Member, indices []int) []string {
	names := []string{}
	for _, i := range indices {
		if i >= 0 && i < len(members) {
			names = append(names, members[i].Name)
		}
	}
	return names
}

// ownerView is one owner's replica of the key.
type ownerView struct {
	Name     string        `json:"name"`
	UUID     string        `json:"uuid"`
	Alive    bool          `json:"alive"`
	Error    string        `json:"error,omitempty"` // why the replica could not be read; the fields below are then empty
	Missing  bool          `json:"missing,omitempty"`
	Digest   string        `json:"digest,omitempty"`  // equal for identical replicas
	Ballot   string        `json:"ballot,omitempty"`  // for a linearizable key: the latest proposal that the owner has accepted
	Version  string        `json:"version,omitempty"` // for a linearizable key: the version in that proposal
	Clock    []dotView     `json:"clock,omitempty"`
	Siblings []siblingView `json:"siblings,omitempty"`
}

// dotView is a dot, or one entry of a vector clock.
type dotView struct {
	Run     string `json:"run"` // 16 hexadecimal digits
	Epoch   uint64 `json:"epoch"`
	Counter uint64 `json:"counter"`
}

type siblingView struct {
	VTag        string    `json:"vtag"`
	Dot         dotView   `json:"dot"`
	Time        time.Time `json:"time"`
	Deleted     bool      `json:"deleted,omitempty"` // a tombstone, or a value that has expired
	Expires     string    `json:"expires,omitempty"`
	ContentType string    `json:"content_type,omitempty"`
	Bytes       int       `json:"bytes"`
}

var explainRules = &web.QueryRules{Request: "this request", Private: true,
	Names: slices.Concat(objects.QuorumParams, []string{"type", "bucket", "key"})}

// getExplain serves the preference list of a key, each owner's replica, and the predicted outcome
// of a read and a write. The query parameters bucket, key and optionally type name the key.
func (g *Group) getExplain(c *web.Context, r *http.Request) *web.Error {
	key, e := web.QueryKey(r)
	if e = cmp.Or(e, objects.CheckLinearizableGuard(g.cfg.Properties.Set, key.Type, r.URL.RawQuery), g.router.CheckTypeCreated(key)); e != nil {
		return e
	}
	current := g.cfg.Node.Ring()
	bucket := g.cfg.Properties.Set().Bucket(key.Type, key.Bucket)
	options, e := objects.ParseOptions(r.URL.RawQuery, bucket, g.cfg.Timeout, g.cfg.MaxTimeout)
	if e != nil {
		return e
	}
	n := options.N
	replicas, err := g.cfg.Coordinator.Explain(r.Context(), key, n)
	var read, write quorum.DryRun
	if err == nil {
		read, write, err = g.cfg.Coordinator.Outlook(key, options, options, replicas)
	}
	if err != nil {
		e, _ := web.ClassifyError(err)
		return e
	}
	s, members := g.cfg.Node.Status(), current.Members()
	p := current.Partition(key.Name())
	v := ExplainResponse{Type: key.Type, Bucket: key.Bucket, Key: key.Key, Partition: p, Ring: current.Version(),
		NVal: current.Count(n), PerZone: current.Replication().PerZone, N: current.EffectiveN(n), Owners: []ownerView{}, Consistent: bucket.Consistent}
	for _, m := range current.Preference(p) {
		v.Preference = append(v.Preference, members[m].Name)
	}
	for _, replica := range replicas {
		// The ring may have changed since this function read it.
		if i := replica.Member; i >= 0 && i < len(members) {
			owner := newOwnerView(members[i], s.Members[members[i].UUID].Alive, replica, g.cfg.Clock.Now())
			if bucket.Consistent {
				owner.showRegister(replica)
			}
			v.Owners = append(v.Owners, owner)
		}
	}
	if bucket.Consistent {
		read = linearizableOutlook(read, write)
	}
	v.Read, v.Write = newDryRunView(read, members), newDryRunView(write, members)
	c.JSON(http.StatusOK, v)
	return nil
}

// newOwnerView describes an owner's replica of a key for the response of getExplain: its digest,
// vector clock and siblings, or else that it is missing or could not be read.
func newOwnerView(m ring.Member, alive bool, c quorum.OwnerReplica, now time.Time) ownerView {
	v := ownerView{Name: m.Name, UUID: m.UUID, Alive: alive}
	if c.Err != nil {
		v.Error = c.Err.Error()
		return v
	}
	if v.Missing = c.Object.Missing(); v.Missing {
		return v
	}
	// Object.Digest would hide two different values with the same dot.
	v.Digest = fmt.Sprintf("%.8x", sha256.Sum256(c.Object.Append(nil)))
	for _, d := range c.Object.Clock {
		if !d.IsMark() {
			v.Clock = append(v.Clock, newDotView(d))
		}
	}
	for _, s := range c.Object.At(now).Siblings {
		v.Siblings = append(v.Siblings, siblingView{VTag: s.Dot.Tag(), Dot: newDotView(s.Dot), Time: s.Time.Wall(),
			Deleted: s.Deleted, Expires: keyops.FormatExpiry(s.Expiry), ContentType: s.ContentType, Bytes: len(s.Value)})
	}
	return v
}

// newDotView formats the dot's run in hexadecimal, because most JSON parsers cannot represent a
// 64-bit integer exactly.
func newDotView(d vclock.Dot) dotView {
	return dotView{Run: fmt.Sprintf("%016x", d.Actor.Run), Epoch: d.Actor.Epoch, Counter: d.Counter}
}

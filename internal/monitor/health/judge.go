package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Judge says how c is.
func Judge(c Cluster) Verdict {
	j := judge{Cluster: c, away: map[string]bool{}, dead: map[string]bool{}, waits: map[string]string{}, findings: []Finding{}}
	for _, m := range c.Members {
		j.away[m.Name], j.dead[m.Name] = !m.Alive || m.Dead, m.Dead
	}
	j.Members = slices.DeleteFunc(slices.Clone(c.Members), func(m Member) bool { return m.Dead })
	if c.NotReady != "" {
		j.add(Finding{State: Trouble, Kind: NotReady, Member: c.Node, What: c.Node + " is not ready: " + c.NotReady,
			Do: "this is normal while the node starts or stops; if it lasts, check the node's log"})
	}
	for _, m := range j.Members {
		j.member(m)
	}
	j.noteLostQuorum()
	j.clocks()
	j.defaults()
	j.tokens()
	j.links()
	j.behind()
	j.comparing()
	if c.Paused {
		j.add(Finding{State: Trouble, Kind: Paused, What: "rebalancing and repair are paused",
			Do: `run "cartwheel cluster resume" to continue them`})
	}
	if c.Changing {
		j.changing(c.Members)
	}
	j.dataLoss()
	slices.SortStableFunc(j.findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(rank(b.State), rank(a.State)), cmp.Compare(kindOrder(a.Kind), kindOrder(b.Kind)))
	})
	v := Verdict{State: Well, Text: "healthy: " + serving(len(j.Members)) + " and nothing needs repair", Findings: j.findings}
	if len(j.findings) > 0 {
		v.State, v.Text = j.findings[0].State, j.findings[0].String()
	}
	v.Auth, v.TLS = AuthOf(j.Members), j.tls()
	v.Peers = peersOf(j.Members)
	return v
}

// String is the finding in a sentence.
func (f Finding) String() string { return f.What + "; " + f.Do }

func serving(members int) string {
	if members == 1 {
		return "the only member is up"
	}
	return fmt.Sprintf("all %d members are up", members)
}

func rank(s State) int { return slices.Index([]State{Well, Mending, Trouble}, s) }

func kindOrder(kind string) int {
	return slices.Index([]string{DataLoss, NotReady, Away, Silent, Link, Fenced, Disk, Certificate, Settings,
		Clock, Defaults, Tokens, Audit, Paused, Changing, Unsure, Behind, Strays,
		Comparing}, kind)
}

// judge collects the findings about a cluster.
type judge struct {
	Cluster
	away     map[string]bool   // by name
	dead     map[string]bool   // by name; they are not among Members
	waits    map[string]string // by name: until when nobody can bring a member anything
	findings []Finding
}

func (j *judge) add(f Finding) { j.findings = append(j.findings, f) }

// member judges a member by itself. One that is away or silent says nothing that is still true.
func (j *judge) member(m Member) {
	f := Finding{State: Trouble, Member: m.Name, Since: m.Since}
	switch {
	case !m.Alive:
		f.Kind, f.What = Away, j.condition(m, "down")
		f.Do = `start the node, and it will catch up automatically; if it is lost, replace it with "cartwheel serve --replace"`
		if node, nameTaken := j.successor(m.Name); node != "" {
			f.Do = node + ` is waiting to replace it; run "cartwheel cluster status" to follow the progress`
		} else if nameTaken {
			f.Do = "a new node with this name is waiting; restart that node with the member's data directory, " +
				`or if the directory is lost, run "cartwheel cluster replace ` + m.Name + `"`
		}
		j.waits[m.Name] = "when it is up again"
		j.add(j.withRefusal(f, "", m.Name))
		return
	case m.Silent && j.unheardHere(m.Name) && j.heard(m.Name):
		return // it is the link, which links names
	case m.Silent:
		f.Kind, f.What = Silent, j.condition(m, "unresponsive")
		// A process that has just died is silent first, and away some seconds later.
		f.Do = "check whether its process has exited, is hung or is paused, and whether the network is dropping its traffic"
		j.waits[m.Name] = "when it responds again"
		j.add(j.withRefusal(f, "", m.Name))
		return
	}
	r := cmp.Or(m.Report, &Report{FreeBytes: -1})
	j.files(m.Name, r)
	if m.StorageDown || r.Fenced != "" {
		f.Kind, f.What = Fenced, j.condition(m, "read-only")
		if r.Fenced != "" {
			f.What += ": " + r.Fenced
		}
		f.Do = "fix the cause and restart the node; until then, other nodes accept writes on its behalf"
		if r.LowOnSpace {
			f.Do = "free space on its disk, delete data or add nodes; the node then accepts writes again without a restart"
			if r.TooFull || strings.Contains(r.Fenced, "too full even for deletes") { // older members send only the text
				f.Do = "enlarge its disk, or remove files that do not belong to Cartwheel; the node then accepts writes again without a restart"
			}
		}
		j.waits[m.Name] = "when it accepts writes again"
		j.add(f)
	} else if ShortOfSpace(r.FreeBytes, r.FloorBytes) {
		j.add(Finding{State: Trouble, Kind: Disk, Member: m.Name,
			What: fmt.Sprintf("%s has only %s of free disk space and becomes read-only below %s", m.Name, size(r.FreeBytes), size(r.FloorBytes)),
			Do:   "enlarge its disk or free up space until more than " + size(2*r.FloorBytes+headroom) + " is available"})
	}
	if r.Unsure > 0 && !m.Joining { // a new member has lost nothing
		do := j.unlessPaused("no action is needed, because anti-entropy restores any missing writes from the other replicas")
		if gone := j.gone(); gone != "" {
			do = "start " + gone + ", because recovery needs every replica of a partition"
		}
		j.add(Finding{State: Mending, Kind: Unsure, Member: m.Name, Do: do,
			What: fmt.Sprintf("%s is recovering %s and does not serve reads for that data yet", m.Name, partitions(r.Unsure))})
	}
	if r.Strays > 0 {
		do := j.unlessPaused("no action is needed, because the node transfers misplaced records to their owners")
		if r.StraysWait != "" {
			do = "the transfer to the owners is delayed: " + r.StraysWait
		}
		j.add(Finding{State: Mending, Kind: Strays, Member: m.Name, Do: do,
			What: fmt.Sprintf("%s has %s to hand off, from partitions that it does not own", m.Name, count(r.Strays, "misplaced record"))})
	}
}

// noteLostQuorum extends the first finding about a member that is down if the other members cannot form a quorum, even
// with fallback nodes.
func (j *judge) noteLostQuorum() {
	up := len(slices.DeleteFunc(slices.Clone(j.Members), func(m Member) bool { return !m.Alive }))
	first := slices.IndexFunc(j.findings, func(f Finding) bool { return f.Kind == Away })
	if first >= 0 && up <= min(j.N, len(j.Members))/2 {
		j.findings[first].What += fmt.Sprintf(", and requests with the default quorums fail with only %d of %d members up", up, len(j.Members))
	}
}

// unlessPaused returns the advice for a repair that needs no action, unless an operator has paused all repair.
func (j *judge) unlessPaused(advice string) string {
	if j.Paused {
		return "this continues when repair is resumed"
	}
	return advice
}

// successor describes the node that is waiting to replace a member, or returns "". nameTaken reports whether a node with the
// member's name is waiting for an operator.
func (j *judge) successor(member string) (node string, nameTaken bool) {
	for r := range j.reports() {
		node, nameTaken = cmp.Or(node, r.Replacements[member]), nameTaken || slices.Contains(r.NameTaken, member)
	}
	if node == member {
		node = "a new " + member
	}
	return node, nameTaken
}

// changing says who comes and goes, and who holds the change up. all includes the members that were given up.
func (j *judge) changing(all []Member) {
	f := Finding{State: Mending, Kind: Changing, What: "a membership change is in progress",
		Do: `run "cartwheel cluster status" to follow its progress`}
	var moves []string
	for _, m := range all {
		switch {
		case m.SameName:
			moves = append(moves, m.ReplacedBy+" is replacing the old "+m.ReplacedBy)
		case m.ReplacedBy != "":
			moves = append(moves, m.ReplacedBy+" is replacing "+m.Name)
		case m.Dead:
			if node, _ := j.successor(m.Name); node != "" {
				moves = append(moves, node+" is waiting to replace "+m.Name)
			} else {
				moves = append(moves, m.Name+" is being force-removed")
			}
		case slices.ContainsFunc(all, func(old Member) bool { return old.ReplacedBy == m.Name }):
		case m.Joining:
			moves = append(moves, m.Name+" is joining")
		case m.Leaving:
			moves = append(moves, m.Name+" is leaving")
		}
	}
	if slices.Sort(moves); len(moves) > 0 {
		f.What += ": " + strings.Join(moves, ", ")
	}
	if gone := j.gone(); gone != "" {
		f.Do = "the change cannot finish without " + gone +
			`; start each member that is down, or run "cartwheel cluster remove" if it is permanently lost`
	}
	j.add(f)
}

// clocksApart is how far clocks may differ. Those that are set by a network differ by milliseconds.
const clocksApart = 10 * time.Second

// clocks compares the clock that is ahead of all others with the one that is behind. Which is right only the operator
// knows.
func (j *judge) clocks() {
	var first, last *Member
	for i := range j.Members {
		m := &j.Members[i]
		if !m.Alive || m.Silent || m.Report == nil {
			continue
		}
		if first == nil || m.Ahead > first.Ahead {
			first = m
		}
		if last == nil || m.Ahead < last.Ahead {
			last = m
		}
	}
	if first != nil && first.Ahead-last.Ahead >= clocksApart {
		j.add(Finding{State: Trouble, Kind: Clock,
			Do: "synchronise both clocks with NTP, because last-write-wins buckets resolve concurrent writes by timestamp",
			What: fmt.Sprintf("the clock of %s is %s ahead of the clock of %s", first.Name,
				span((first.Ahead - last.Ahead).Round(time.Second)), last.Name)})
	}
}

// defaults finds members that drop siblings which others keep. Which of them is right only the operator knows.
func (j *judge) defaults() {
	var keep, drop []string
	for _, m := range j.Members {
		switch {
		case !m.Alive || m.AllowMult == nil:
		case *m.AllowMult:
			keep = append(keep, m.Name)
		default:
			drop = append(drop, m.Name)
		}
	}
	slices.Sort(keep) // members come in the order of their uuids
	slices.Sort(drop)
	if len(keep) > 0 && len(drop) > 0 {
		j.add(Finding{State: Trouble, Kind: Defaults, Do: "restart the members with the same --default-allow-mult",
			What: fmt.Sprintf("--default-allow-mult is true on %s but false on %s, so buckets that do not set allow_mult lose siblings",
				strings.Join(keep, ", "), strings.Join(drop, ", "))})
	}
}

// heard reports whether a member that says something of itself hears the named one.
func (j *judge) heard(name string) bool {
	for r := range j.reports() {
		if slices.Contains(r.Heard, name) {
			return true
		}
	}
	return false
}

// unheardHere reports whether the judging node has had no answer from the named one for some time.
func (j *judge) unheardHere(name string) bool {
	return slices.ContainsFunc(j.Members, func(m Member) bool {
		return m.Name == j.Node && m.Report != nil && slices.Contains(m.Report.Unheard, name)
	})
}

// links names pairs of members that do not reach each other, though others reach both.
func (j *judge) links() {
	told := map[[2]string]bool{}
	for _, m := range j.Members {
		if !m.Alive || m.Report == nil || m.Silent && !j.heard(m.Name) {
			continue
		}
		for _, other := range m.Report.Unheard {
			pair := [2]string{min(m.Name, other), max(m.Name, other)}
			if told[pair] || j.away[other] || !j.heard(other) {
				continue
			}
			told[pair] = true
			j.add(j.withRefusal(Finding{State: Trouble, Kind: Link, Member: pair[0],
				What: pair[0] + " and " + pair[1] + " cannot reach each other, although other members can reach both",
				Do:   "check the network between these two nodes"}, m.Name, other))
		}
	}
}

// headroom is what a disk should have free above twice what the store needs: time to act for an operator.
const headroom = 256 << 20

// ShortOfSpace reports whether a store that takes no writes with less than floor bytes comes near that. free is
// negative if it is not known.
func ShortOfSpace(free, floor int64) bool { return free >= 0 && free < 2*floor+headroom }

// gone names the members that are away.
func (j *judge) gone() string {
	var names []string
	for _, m := range j.Members {
		if !m.Alive {
			names = append(names, m.Name)
		}
	}
	return strings.Join(names, ", ")
}

// behind adds up what members keep for each owner, or know that it lacks.
func (j *judge) behind() {
	hints, lacking, why := map[string]int64{}, map[string]int{}, map[string]string{}
	for r := range j.reports() {
		for owner, n := range r.Hints {
			hints[owner] += n
		}
		for owner, n := range r.Lacking {
			lacking[owner] = max(lacking[owner], n) // others mean the same partitions
		}
		maps.Copy(why, r.Undelivered)
	}
	owners := slices.Sorted(maps.Keys(hints))
	for owner := range lacking {
		if _, ok := hints[owner]; !ok {
			owners = append(owners, owner)
		}
	}
	slices.Sort(owners)
	for _, owner := range owners {
		var lacks []string
		if n := hints[owner]; n > 0 {
			lacks = append(lacks, count(n, "write")+" (stored on other nodes as hints)")
		}
		if n := lacking[owner]; n > 0 {
			lacks = append(lacks, "some writes in "+partitions(n))
		}
		if len(lacks) == 0 || j.dead[owner] {
			continue
		}
		do := j.unlessPaused("no action is needed, because the other nodes send the missing writes automatically")
		if until := j.waits[owner]; until != "" {
			do = "it will catch up " + until
		} else if why[owner] != "" {
			do = "hinted handoff failed and will be retried: " + why[owner]
		}
		j.add(Finding{State: Mending, Kind: Behind, Member: owner, What: owner + " is missing " + strings.Join(lacks, " and "), Do: do})
	}
}

// comparing tells how much is not known yet. With members that wait nothing can be compared: why they do
// says enough.
func (j *judge) comparing() {
	most := 0
	for r := range j.reports() {
		most = max(most, r.Counting)
		for peer, n := range r.Uncompared {
			if j.waits[peer] == "" && !j.dead[peer] {
				most = max(most, n)
			}
		}
	}
	if most > 0 {
		j.add(Finding{State: Mending, Kind: Comparing,
			Do:   j.unlessPaused("no action is needed; verification takes seconds, or minutes for a large data set"),
			What: "anti-entropy has not verified " + partitions(most) + " since a node went down or came up, so some replicas may be out of date"})
	}
}

// reports goes through what the members that are there say of themselves.
func (j *judge) reports() func(func(*Report) bool) {
	return func(yield func(*Report) bool) {
		for _, m := range j.Members {
			if m.Alive && !m.Silent && m.Report != nil && !yield(m.Report) {
				return
			}
		}
	}
}

// condition describes the state of a member and, if known, how long the member has been in that state.
// It omits a duration below one second, which would be shown as "0 s".
func (j *judge) condition(m Member, state string) string {
	if m.Since.IsZero() || j.Now.Sub(m.Since) < time.Second {
		return m.Name + " is " + state
	}
	least := ""
	if m.Unseen {
		least = "at least "
	}
	return fmt.Sprintf("%s has been %s for %s%s (since %s)", m.Name, state, least, span(j.Now.Sub(m.Since)),
		m.Since.UTC().Format("2006-01-02 15:04:05 UTC"))
}

// span is a duration in words, as exact as people need it.
func span(d time.Duration) string {
	const day = 24 * time.Hour
	switch d = max(d, 0); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/day)
}

func size(bytes int64) string {
	if bytes < 10<<30 {
		return fmt.Sprintf("%d MiB", bytes>>20)
	}
	return fmt.Sprintf("%d GiB", bytes>>30)
}

func partitions(n int) string { return count(n, "partition") }

func count[N int | int64](n N, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}

package actors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/storage"
)

// The model visits every state of two machines that can run the same member, one snapshot of a disk,
// and a keeper. Histories may have any length, because commits and tokens are renumbered after each step.
//
// It follows one run, since runs share no dots. A process that takes new actors therefore only
// commits, and may replace the keeper's token. The invariant is that a process writes only if its
// store and its allocator reflect all earlier writes of the run.

// name identifies a commit or a token. Zero means none.
type name uint8

const newName name = 15 // is in no renumbered state

type repair uint8

const (
	notRepaired repair = iota
	visibleRepair
	// A hiddenRepair happens to keep the names and sizes of all tables. The model assumes that nobody
	// combines such a store with other metadata files.
	hiddenRepair
)

type modelStore struct {
	commit      name
	lacksWrites bool
	repair      repair // since the last commit
}

type modelProcess struct {
	isRunning       bool
	lacksEpochs     bool
	foundCorruption bool
	isRestored      bool // from a snapshot of its memory
	isSuspect       bool
}

type modelTicket struct {
	commit, token name
	process       modelProcess
}

type modelDisk struct {
	store        modelStore
	ticket       modelTicket
	isRecovering bool
}

const snapshot = 2 // an index of world.disks

type world struct {
	disks      [3]modelDisk
	processes  [2]modelProcess
	token      name // in the keeper's memory
	savedToken name // only with flaw.savesTokens
	reusedDot  bool
}

// flaw removes one condition, either from the evidence of decide or from the steps around it.
type flaw struct {
	overlook         func(*evidence)
	keepsTicket      bool
	ticketAfterCrash bool
	forgetsEpoch     bool
	skipsCallBack    bool
	redeemsTwice     bool
	savesTokens      bool
}

// renumbered returns the one state that stands for all states that are equivalent to w.
func (w world) renumbered() world {
	var names [newName + 1]name
	var count name
	rename := func(n *name) {
		if *n != 0 && names[*n] == 0 {
			count++
			names[*n] = count
		}
		*n = names[*n]
	}

	rename(&w.token)
	rename(&w.savedToken)
	for i := range w.disks {
		t := &w.disks[i].ticket
		t.token = names[t.token]
		if t.token == 0 {
			*t = modelTicket{} // The step "start without the keeper" shows that such a ticket has no effect.
		}
	}
	for i := range w.disks {
		rename(&w.disks[i].ticket.commit)
	}
	for i, p := range w.processes {
		if commit := w.disks[i].store.commit; p.isRunning {
			rename(&commit) // A later ticket may name this commit.
		}
	}
	for i := range w.disks {
		s := &w.disks[i].store
		s.commit = names[s.commit]
		if s.commit == 0 {
			*s = modelStore{lacksWrites: true} // No ticket can ever name this commit, so assume the worst content.
		}
	}
	return w
}

func (w *world) write(m int) {
	process, store := w.processes[m], w.disks[m].store
	// A process that has found corruption allocates new actors for the affected records.
	w.reusedDot = process.lacksEpochs || store.lacksWrites && !process.foundCorruption

	for i := range w.disks {
		d := &w.disks[i]
		d.store.lacksWrites = true
		d.ticket.process.lacksEpochs = d.ticket.commit != 0
	}
	other := &w.processes[1-m]
	other.lacksEpochs = other.isRunning

	store.commit = newName
	w.disks[m].store = store
}

func (w *world) stop(m int, f flaw) {
	p := w.processes[m]
	p.lacksEpochs = p.lacksEpochs || f.forgetsEpoch
	t := modelTicket{commit: w.disks[m].store.commit, process: p}

	// The operator keeps the members away from a restored process, unless the process can notice its pause.
	// A suspect process may have got its token just before that pause.
	if isReachable := !p.isRestored || p.isSuspect; isReachable || f.skipsCallBack {
		w.token = newName
		t.token = newName
	}
	w.disks[m].ticket = t
	w.processes[m] = modelProcess{}
}

func (w *world) eraseTicket(m int, f flaw) {
	if !f.keepsTicket {
		w.disks[m].ticket = modelTicket{}
	}
}

func (w *world) start(m int, f flaw, reachesKeeper, findsCorruption bool) {
	d := &w.disks[m]
	t := d.ticket
	w.eraseTicket(m, f)

	e := evidence{
		isErased:     true,
		store:        storage.Fingerprint{Commit: uint64(d.store.commit)},
		isIntact:     !findsCorruption,
		isRecovering: d.isRecovering,
		isRedeemed:   reachesKeeper && t.token != 0 && t.token == w.token,
	}
	if t.commit != 0 {
		e.ticket = ticket{
			Token: "token", Run: 1, Store: storage.Fingerprint{Commit: uint64(t.commit)},
			WasIntact: !t.process.foundCorruption, WasSuspect: t.process.isSuspect,
		}
	}
	if d.store.repair == visibleRepair {
		e.store.Tables = 1
	}
	if e.isRedeemed && !f.redeemsTwice {
		w.token = 0
	}
	if f.overlook != nil {
		f.overlook(&e)
	}

	if decide(e) == noObjection {
		w.processes[m] = modelProcess{isRunning: true, lacksEpochs: t.process.lacksEpochs}
	}
	d.commitAfterStart(findsCorruption)
}

func (d *modelDisk) commitAfterStart(hasLostData bool) {
	d.store = modelStore{commit: newName, lacksWrites: d.store.lacksWrites || hasLostData}
	d.isRecovering = false
}

func (s *modelStore) discardCorruptData(r repair) {
	s.lacksWrites = true
	s.repair = r
}

// step is an event on machine m. It leaves the world unchanged if the event is impossible.
type step struct {
	name  string
	apply func(w *world, m int, f flaw)
}

var stepsWhileRunning = []step{
	{"write", func(w *world, m int, _ flaw) {
		if !w.processes[m].isRestored { // The operator keeps the clients away.
			w.write(m)
		}
	}},
	{"stop", (*world).stop},
	{"crash", func(w *world, m int, _ flaw) { w.processes[m] = modelProcess{} }},
	{"crash after sending an unsynced write", func(w *world, m int, f flaw) {
		if w.processes[m].isRestored {
			return
		}
		synced := w.disks[m].store.commit
		w.write(m)
		w.disks[m].store = modelStore{commit: synced, lacksWrites: true}
		if f.ticketAfterCrash {
			w.stop(m, f)
		}
		w.processes[m] = modelProcess{}
	}},
	{"find a corrupt block", func(w *world, m int, _ flaw) {
		w.disks[m].store.lacksWrites = true
		w.processes[m].foundCorruption = true
	}},
	{"restore the machine with its memory", func(w *world, m int, _ flaw) {
		w.disks[m].store.lacksWrites = true
		w.processes[m] = modelProcess{isRunning: true, lacksEpochs: true, isRestored: true}
	}},
	{"notice the pause", func(w *world, m int, _ flaw) { w.processes[m].isSuspect = w.processes[m].isRestored }},
}

var stepsWhileDown = []step{
	{"wipe the store", func(w *world, m int, _ flaw) { w.disks[m].store = modelStore{lacksWrites: true} }},
	{"start", func(w *world, m int, f flaw) { w.start(m, f, true, false) }},
	{"start without the keeper", func(w *world, m int, f flaw) { w.start(m, f, false, false) }},
	{"start and find corruption", func(w *world, m int, f flaw) { w.start(m, f, true, true) }},
	{"start an old release", func(w *world, m int, _ flaw) { w.disks[m].commitAfterStart(false) }},
	{"die after a repair", func(w *world, m int, f flaw) {
		w.eraseTicket(m, f)
		w.disks[m].store.discardCorruptData(visibleRepair)
	}},
	{"die after a hidden repair", func(w *world, m int, f flaw) {
		w.eraseTicket(m, f)
		w.disks[m].store.discardCorruptData(hiddenRepair)
	}},
	{"let an old release die after a hidden repair", func(w *world, m int, _ flaw) {
		w.disks[m].isRecovering = true
		w.disks[m].store.discardCorruptData(hiddenRepair)
	}},
	{"restore the directory", func(w *world, m int, _ flaw) { w.disks[m] = w.disks[snapshot] }},
	{"restore the store", func(w *world, m int, _ flaw) {
		if saved := w.disks[snapshot].store; saved.repair != hiddenRepair {
			w.disks[m].store = saved
		}
	}},
	{"restore the metadata", func(w *world, m int, _ flaw) {
		if current := w.disks[m].store; current.repair != hiddenRepair {
			w.disks[m] = w.disks[snapshot]
			w.disks[m].store = current
		}
	}},
}

var stepsAtAnyTime = []step{
	{"take a snapshot", func(w *world, m int, _ flaw) { w.disks[snapshot] = w.disks[m] }},
	{"take a snapshot of the keeper", func(w *world, _ int, f flaw) {
		if f.savesTokens {
			w.savedToken = w.token
		}
	}},
	// This step also stands for a pause of the keeper, a delayed request, and a lost response.
	{"restart or restore the keeper", func(w *world, _ int, _ flaw) { w.token = w.savedToken }},
}

// arrival says how the search first reached a state.
type arrival struct {
	from    world
	machine uint8
	step    *step
}

// explore returns a shortest history that reuses a dot, or "" if there is none.
func explore(f flaw) (history string, states int) {
	var first world
	first.processes[0].isRunning = true
	first.disks[0].store.commit = 1

	whileRunning := slices.Concat(stepsWhileRunning, stepsAtAnyTime)
	whileDown := slices.Concat(stepsWhileDown, stepsAtAnyTime)
	arrivals := map[world]arrival{first: {}}
	var next world

	for queue := []world{first}; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		if from.reusedDot {
			return historyOf(from, arrivals), len(arrivals)
		}

		for m, p := range from.processes {
			steps := whileDown
			if p.isRunning {
				steps = whileRunning
			}
			for i := range steps {
				next = from
				steps[i].apply(&next, m, f)
				next = next.renumbered()
				if _, isKnown := arrivals[next]; !isKnown {
					arrivals[next] = arrival{from, uint8(m), &steps[i]}
					queue = append(queue, next)
				}
			}
		}
	}
	return "", len(arrivals)
}

func historyOf(last world, arrivals map[world]arrival) string {
	var steps []string
	for a := arrivals[last]; a.step != nil; a = arrivals[a.from] {
		steps = append(steps, fmt.Sprintf("%s (%d)", a.step.name, a.machine))
	}
	slices.Reverse(steps)
	return strings.Join(steps, ", ")
}

func TestModelReusesNoDot(t *testing.T) {
	history, states := explore(flaw{})
	if history != "" {
		t.Fatalf("this history reuses a dot: %s", history)
	}
	t.Logf("visited %d states", states)
}

func TestModelNeedsEveryCondition(t *testing.T) {
	for condition, f := range map[string]flaw{
		"the store was intact":        {overlook: func(e *evidence) { e.ticket.WasIntact = true }},
		"the process was not suspect": {overlook: func(e *evidence) { e.ticket.WasSuspect = false }},
		"the store is intact":         {overlook: func(e *evidence) { e.isIntact = true }},
		"the commit is the same":      {overlook: func(e *evidence) { e.store.Commit = e.ticket.Store.Commit }},
		"the tables are the same":     {overlook: func(e *evidence) { e.store.Tables = e.ticket.Store.Tables }},
		"nothing is recovering":       {overlook: func(e *evidence) { e.isRecovering = false }},
		"the token is redeemed":       {overlook: func(e *evidence) { e.isRedeemed = true }},

		"the ticket is erased first":    {keepsTicket: true},
		"the store has closed cleanly":  {ticketAfterCrash: true},
		"the ticket has the last epoch": {forgetsEpoch: true},
		"the keeper calls back":         {skipsCallBack: true},
		"a token is redeemed once":      {redeemsTwice: true},
		"tokens are only in memory":     {savesTokens: true},
	} {
		t.Run(condition, func(t *testing.T) {
			history, states := explore(f)
			if history == "" {
				t.Fatalf("none of the %d states reuses a dot without this condition", states)
			}
			t.Log(history)
		})
	}
}

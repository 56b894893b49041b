package gossip

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
)

const rosterFile = "roster.json" // the last known peer addresses, by UUID

// LastAddresses returns the saved peer addresses of the members, by UUID. It ignores a corrupt
// file, because [New] logs a warning for it.
func LastAddresses(s Store) map[string]string {
	addrs, _ := readRoster(s)
	return addrs
}

// readRoster returns the saved member addresses by UUID, or nil if none were saved.
func readRoster(s Store) (map[string]string, error) {
	data, err := s.Load(rosterFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	addrs := map[string]string{}
	if err == nil {
		err = json.Unmarshal(data, &addrs)
	}
	return addrs, err
}

// loadRoster restores the members' last known addresses, so that nodes that have moved can find
// each other after a restart of the whole cluster.
func (g *Gossip) loadRoster() {
	addrs, err := readRoster(g.cfg.Store)
	if err != nil {
		// The node can still start, because the ring has addresses too.
		g.cfg.Logger.Warn("could not read the saved member addresses; using the addresses in the ring", "err", err)
		return
	}
	for uuid, s := range g.mu.states {
		s.meta.Peer = addrs[uuid]
		g.mu.states[uuid] = s
	}
	g.savedAddrs = addrs
}

// saveRoster saves the members' addresses if any has changed.
func (g *Gossip) saveRoster() {
	addrs := map[string]string{}
	for _, p := range g.Peers() {
		addrs[p.UUID] = p.Peer
	}
	if maps.Equal(addrs, g.savedAddrs) {
		return
	}
	data, err := json.Marshal(addrs)
	if err == nil {
		err = g.cfg.Store.Save(rosterFile, data)
	}
	if err != nil {
		// Only recent address changes are lost, because the ring has addresses too.
		g.cfg.Logger.Warn("could not save the member addresses", "err", err)
		return
	}
	g.savedAddrs = addrs
}

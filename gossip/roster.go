package gossip

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
)

const rosterFile = "roster.json" // last known peer addresses by uuid

// LastAddresses returns the peer addresses at which members were last seen, by uuid, as the store has them from an
// earlier life. There are none if that is damaged: [New] says so.
func LastAddresses(s Store) map[string]string {
	addrs, _ := readRoster(s)
	return addrs
}

// readRoster returns the saved roster, empty if there is none.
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

// loadRoster takes over the addresses at which members were last seen, so that a cluster
// whose nodes have moved finds together again after all of them stopped.
func (g *Gossip) loadRoster() {
	addrs, err := readRoster(g.cfg.Store)
	if err != nil {
		// The addresses in the ring document remain; no reason not to start.
		g.cfg.Logger.Warn("could not read the saved member addresses; using the addresses in the ring", "err", err)
		return
	}
	for uuid, s := range g.mu.seen {
		s.meta.Peer = addrs[uuid]
		g.mu.seen[uuid] = s
	}
	g.saved = addrs
}

// saveRoster saves the members' addresses if any has changed.
func (g *Gossip) saveRoster() {
	addrs := map[string]string{}
	for _, p := range g.Peers() {
		addrs[p.UUID] = p.Peer
	}
	if maps.Equal(addrs, g.saved) {
		return
	}
	data, err := json.Marshal(addrs)
	if err == nil {
		err = g.cfg.Store.Save(rosterFile, data)
	}
	if err != nil {
		// The addresses in the ring document remain; nothing is lost but their news.
		g.cfg.Logger.Warn("could not save the member addresses", "err", err)
		return
	}
	g.saved = addrs
}

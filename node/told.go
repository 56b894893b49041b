package node

import (
	"context"
	"sync"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/cluster"
	"cartwheel/internal/monitor/timeseries"
)

// Ask implements httpapi.Node. Members that seem to be away are not asked.
func (s *status) Ask(ctx context.Context, questions map[string][]byte) map[string][]byte {
	n := (*Node)(s)
	v := n.view.Load()
	answers := make(map[string][]byte, len(questions))
	if v == nil {
		return answers
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for i, m := range v.Ring.Members() {
		q, asked := questions[m.UUID]
		if !asked || i == v.Self || !v.Alive[i] {
			continue
		}
		asking.Go(func() {
			payload, err := n.peers.Call(ctx, m.UUID, cluster.KindTell, q)
			if err != nil {
				n.log.Debug("could not get the status of a member", "member", m.Name, "err", err)
				if unanswered(err) {
					return
				}
				payload = nil // the member answers, and has a version that does not know the question
			}
			mu.Lock()
			answers[m.UUID] = payload
			mu.Unlock()
		})
	}
	asking.Wait()
	return answers
}

// usage returns how much this node stores.
func (n *Node) usage() httpapi.Usage {
	keys, known := n.repair.keeper.Keys()
	if !known {
		keys = -1
	}
	return httpapi.Usage{Keys: keys, DataBytes: n.store.Stats().DataBytes}
}

// event keeps an event of a member for the page.
func (n *Node) event(member, kind, text string) {
	n.api.Note(timeseries.Event{Time: time.Now().UnixMilli(), Node: member, Kind: kind, Text: text})
}

package main

import (
	"context"
	"fmt"
	"net"

	"cartwheel/internal/tools/bench/load"
)

// floorSystem is no store: it shows what sockets, syncs and Badger alone cost (internal/devtools/baseline).
func floorSystem() *system {
	return &system{
		name: "floor", source: "./internal/devtools/baseline", grows: true, storesOnly: true,
		setting: "3 servers; one plain HTTP/1.1 connection per client",
		ops: []op{
			{put, "PUT W=2", "fsynced by 2 of 3 bare Badgers; no versions, so the replicas may differ permanently"},
			{getQuorum, "GET R=2", "no guarantee: the server returns a fixed response after one call to a peer"},
		},
		start: func(ctx context.Context, c *cluster) error { return startFloor(ctx, c, "bare") },
	}
}

// versionsFloor adds what no store with Cartwheel's API can drop. It holds all its keys in memory, so it gets no more of them.
func versionsFloor() *system {
	s := floorSystem()
	s.name, s.grows, s.tail = "floor-versions", false, true
	s.ops = []op{
		{put, "PUT W=2", "a new version, fsynced by 2 of 3 Badgers; nothing is retried, handed off or repaired"},
		{getQuorum, "GET R=2", "one server's copy from memory, after a peer has sent its digest; nothing is compared"},
	}
	s.start = func(ctx context.Context, c *cluster) error { return startFloor(ctx, c, "versions") }
	return s
}

func startFloor(ctx context.Context, c *cluster, kind string) error {
	ports, err := freePorts(6)
	if err != nil {
		return err
	}
	web, peers := ports[:3], ports[3:]
	for i := range web {
		name := fmt.Sprintf("n%d", i+1)
		if err := c.launch(name, kind, c.dir+"/"+name, web[i], peers[i], peers[(i+1)%3], peers[(i+2)%3]); err != nil {
			return err
		}
	}
	for _, address := range web {
		if err := c.await(ctx, func(ctx context.Context) error {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			return conn.Close()
		}); err != nil {
			return err
		}
	}
	c.connect = func(l *load.Config, _ string) {
		l.Access = load.Access{Targets: web, Bucket: "peers", PutQuery: "w=2", GetQuery: "r=2"}
	}
	return nil
}

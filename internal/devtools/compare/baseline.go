package main

import (
	"context"
	"fmt"
	"net"

	"cartwheel/internal/tools/bench/load"
)

// baselineSystem returns the minimal server in internal/devtools/baseline.
func baselineSystem() *system {
	return &system{
		name: "floor-versions", source: "./internal/devtools/baseline", measureTail: true,
		setting: "3 servers; one plain HTTP/1.1 connection per client",
		ops: []op{
			{put, "PUT W=2", "a new version, fsynced by 2 of 3 Badgers; nothing is retried, handed off or repaired"},
			{getQuorum, "GET R=2", "one server's copy from memory, after a peer has sent its digest; nothing is compared"},
		},
		start: startBaseline,
	}
}

// startBaseline launches three baseline servers, waits until they accept connections, and sets
// c.configureLoad.
func startBaseline(ctx context.Context, c *cluster) error {
	ports, err := freePorts(6)
	if err != nil {
		return err
	}
	web, peers := ports[:3], ports[3:]
	for i := range web {
		name := fmt.Sprintf("n%d", i+1)
		if err := c.startServer(name, c.dir+"/"+name, web[i], peers[i], peers[(i+1)%3], peers[(i+2)%3]); err != nil {
			return err
		}
	}
	for _, address := range web {
		if err := c.retryUntilSuccess(ctx, func(ctx context.Context) error {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			return conn.Close()
		}); err != nil {
			return err
		}
	}
	c.configureLoad = func(l *load.Config, _ string) {
		l.Access = load.Access{Targets: web, Bucket: "peers", PutQuery: "w=2", GetQuery: "r=2"}
	}
	return nil
}

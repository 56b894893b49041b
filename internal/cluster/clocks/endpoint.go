package clocks

import (
	"context"
	"encoding/json"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// report holds a member's times in Unix microseconds. Only Wall counts towards a majority, because
// the members would otherwise confirm each other's time long after their clocks have been corrected.
type report struct {
	Wall      int64 `json:"wall"`
	Confirmed int64 `json:"confirmed,omitempty"` // the cluster's time, if the member is certain of it

	isBare bool // the PreviousRelease exchanges only Wall, as a number
}

// clockEndpoint returns a member's report. Its request is true unless it comes from the PreviousRelease, which
// sends no payload and ignores any.
var clockEndpoint = rpc.Endpoint[bool, report]{
	Kind: cluster.KindWallClock, Data: rpc.NoObjects,
	Request: rpc.Codec[bool]{
		Encode: func(bool) ([]byte, error) { return []byte{1}, nil },
		Decode: func(payload []byte) (bool, error) { return len(payload) > 0, nil },
	},
	Response: rpc.Codec[report]{Encode: encodeReport, Decode: decodeReport},
}

func encodeReport(r report) ([]byte, error) {
	if r.isBare {
		return json.Marshal(r.Wall)
	}
	return json.Marshal(r)
}

func decodeReport(payload []byte) (r report, err error) {
	if json.Unmarshal(payload, &r.Wall) == nil {
		return r, nil
	}
	err = json.Unmarshal(payload, &r)
	return r, err
}

// Register lets other members read this node's clock.
func (c *Clock) Register(s *rpc.Server) {
	clockEndpoint.Handle(s, func(_ context.Context, _ string, acceptsReport bool) (report, error) {
		return c.report(acceptsReport), nil
	})
}

func (c *Clock) report(acceptsReport bool) report {
	own, uptime := c.readLocal()
	r := report{Wall: timeAt(own, uptime).UnixMicro(), isBare: !acceptsReport}
	if s := c.state.Load(); s.isCertain(own) {
		r.Confirmed = timeAt(s.current(own), uptime).UnixMicro()
	}
	return r
}

// response is a report in terms of this node's monotonic clock.
type response struct {
	wall      reading
	confirmed []reading // at most one
}

func (c *Clock) readMember(ctx context.Context, member string) (response, error) {
	sent := time.Since(c.started)
	r, err := clockEndpoint.Call(ctx, c.cfg.Call, member, true)
	if err != nil {
		return response{}, err
	}
	received := time.Since(c.started)

	toReading := func(micros int64) reading {
		shown := time.Duration(micros) * time.Microsecond
		return reading{low: shown - received, high: shown - sent}
	}
	result := response{wall: toReading(r.Wall)}
	if r.Confirmed != 0 {
		result.confirmed = []reading{toReading(r.Confirmed)}
	}
	return result, nil
}

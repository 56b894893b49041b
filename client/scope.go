package client

import (
	"net/url"
	"regexp"
)

// These are the scopes of a list, a query or a change feed. The default is ScopeLocal if the cluster's N counts per zone and
// the keys are not linearizable, and otherwise ScopeCluster.
const (
	// ScopeLocal reads only the zone of the node that receives the request, and so may miss recent writes of other zones.
	ScopeLocal = "local"
	// ScopeCluster reads all zones.
	ScopeCluster = "cluster"
)

func setScope(query url.Values, scope string) {
	if scope != "" {
		query.Set("scope", scope)
	}
}

// unknownScopeWarning matches the warning of an older node, which always reads all zones.
var unknownScopeWarning = regexp.MustCompile(`"scope" is not a parameter and was ignored[^.?]*[.?] ?`)

// reportScope passes the zone of a local scan to Config.OnLocalScan. It removes a warning that does not affect the result.
func (c *Client) reportScope(query url.Values, resp *response) {
	if text := resp.header.Get(headerWarning); text != "" && query.Get("scope") == ScopeCluster {
		resp.header.Set(headerWarning, unknownScopeWarning.ReplaceAllString(text, ""))
	}
	if c.cfg.OnLocalScan == nil || resp.isError() {
		return
	}
	if zone, err := url.QueryUnescape(parseReceipt(resp.header.Get("X-Cartwheel-Receipt")).Extra["zone"]); err == nil && zone != "" {
		c.cfg.OnLocalScan(zone)
	}
}

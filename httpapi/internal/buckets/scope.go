package buckets

import (
	"net/url"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/server/web"
)

// ScanZone is [coverage.Scope.Zone] for the node's current view of the cluster.
type ScanZone func(scope coverage.Scope, typ, bucket string) (string, error)

// Resolve returns the only zone that a list or a query reads, or "" for all zones, and sets the receipt. A nil ScanZone
// stands for a server without zones.
func (f ScanZone) Resolve(c *web.Context, scope coverage.Scope, typ, bucket string) (string, *web.Error) {
	if f == nil {
		if scope == coverage.Local {
			return "", web.BadRequest(web.BadParameter, "this server does not support scope=local")
		}
		return "", nil
	}
	zone, err := f(scope, typ, bucket)
	if err != nil {
		return "", ListError(err)
	}
	SetScanReceipt(c, zone)
	return zone, nil
}

// SetScope parses the parameter scope, and returns an error message or "".
func SetScope(scope *coverage.Scope, v web.Optional[string]) string {
	if *scope = coverage.Scope(v.Value); v.Set && *scope != coverage.Local && *scope != coverage.Cluster {
		return "scope query parameter must be 'local' or 'cluster'"
	}
	return ""
}

// SetScanReceipt tells the client that a result comes from a single zone. A scan of all zones has no receipt.
func SetScanReceipt(c *web.Context, zone string) {
	if zone != "" {
		c.Header()["X-Cartwheel-Receipt"] = []string{"scope=local zone=" + url.QueryEscape(zone)}
	}
}

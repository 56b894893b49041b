package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// Backups makes and restores the pages of backups; *backup.Service does.
type Backups interface {
	Begin(bucket string) ([]byte, error)
	Page(context.Context, backup.Query) ([]byte, error)
	Restore(ctx context.Context, page []byte, o backup.Options) (backup.Report, error)
}

func (g *Group) backupRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/backup", Handler: g.getBackup,
		Op: web.OpCluster, Permission: web.AdminCluster})
	rt.Add(web.Route{Method: http.MethodPost, Path: "/restore", Handler: g.restore,
		Op: web.OpCluster, Permission: web.AdminCluster})
}

// backupQuery reads the parameters. It refuses unknown ones, or a misspelled dry_run would restore.
func (g *Group) backupQuery(r *http.Request, names ...string) (q url.Values, bucket string, e *web.Error) {
	if g.cfg.Backups == nil {
		return nil, "", web.NewError(http.StatusNotImplemented, 0, "this node does not support backups")
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, "", web.BadRequest(web.BadParameter, err.Error())
	}
	for name := range q {
		if name != "type" && name != "bucket" && !slices.Contains(names, name) {
			return nil, "", web.BadRequest(web.BadParameter, fmt.Sprintf("unknown query parameter %.40q", name))
		}
	}
	if q.Get("bucket") != "" {
		bucket = ring.Key{Type: q.Get("type"), Bucket: q.Get("bucket")}.Name()
	} else if q.Has("bucket") || q.Has("type") {
		return nil, "", web.BadRequest(web.BadParameter, "the bucket query parameter is missing or empty")
	}
	return q, bucket, nil
}

// backupFlag reads a Boolean parameter, which is false if it is absent.
func backupFlag(q url.Values, name string) (bool, *web.Error) {
	if q.Has(name) && q.Get(name) != "true" && q.Get(name) != "false" {
		return false, web.BadRequest(web.BadParameter, name+" must be true or false")
	}
	return q.Get(name) == "true", nil
}

func backupFailure(err error) *web.Error {
	if errors.Is(err, backup.ErrDataLoss) {
		return web.NewError(http.StatusConflict, web.Unavailable, err.Error())
	}
	if errors.Is(err, backup.ErrRequest) {
		return web.BadRequest(web.BadParameter, err.Error())
	}
	return web.TryLater(web.Unavailable, err.Error())
}

func (g *Group) getBackup(c *web.Context, r *http.Request) *web.Error {
	q, bucket, e := g.backupQuery(r, "partition", "after", "unless", "partial")
	if e != nil {
		return e
	}
	partial, e := backupFlag(q, "partial")
	if e != nil {
		return e
	}
	ctx, cancel := context.WithTimeout(r.Context(), g.cfg.Timeout)
	defer cancel()
	var page []byte
	p, err := strconv.ParseUint(q.Get("partition"), 10, 16)
	switch {
	case !q.Has("partition"):
		page, err = g.cfg.Backups.Begin(bucket)
	case err != nil:
		return web.BadRequest(web.BadParameter, fmt.Sprintf("%.40q is not a valid partition number", q.Get("partition")))
	default:
		page, err = g.cfg.Backups.Page(ctx, backup.Query{
			Partition: uint16(p), Bucket: bucket, After: q.Get("after"), Unless: q.Get("unless"), Partial: partial,
		})
	}
	if err != nil {
		return backupFailure(err)
	}
	if !c.ReserveResponse(int64(len(page))) {
		return web.OutOfMemory()
	}
	c.Header()["Content-Type"] = []string{"application/octet-stream"}
	c.Header()["Cache-Control"] = []string{"no-store"}
	c.Send(http.StatusOK, page)
	return nil
}

func (g *Group) restore(c *web.Context, r *http.Request) *web.Error {
	q, bucket, e := g.backupQuery(r, "revive", "dry_run", "fast")
	if e != nil {
		return e
	}
	o := backup.Options{Bucket: bucket}
	for name, flag := range map[string]*bool{"revive": &o.Revive, "dry_run": &o.DryRun, "fast": &o.Fast} {
		if *flag, e = backupFlag(q, name); e != nil {
			return e
		}
	}
	page, err := web.ReadBody(c, r, archive.MaxBytes+web.UncountedBytes) // the largest block, and a header
	if err != nil {
		return c.BodyError(err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), g.cfg.MaxTimeout)
	defer cancel()
	report, err := g.cfg.Backups.Restore(ctx, page, o)
	if err != nil {
		return backupFailure(err)
	}
	c.JSON(http.StatusOK, report)
	return nil
}

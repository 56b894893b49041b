package httpapi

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
	"cartwheel/ring"
)

// Backups makes and restores the pages of backups; *backup.Service does.
type Backups interface {
	Begin(bucket string) ([]byte, error)
	Page(context.Context, backup.Query) ([]byte, error)
	Restore(ctx context.Context, page []byte, o backup.Options) (backup.Report, error)
}

func (a *API) backupRoutes(r *routes) {
	r.add(http.MethodGet, "/backup", opCluster, adminCluster, a.getBackup)
	r.add(http.MethodPost, "/restore", opCluster, adminCluster, a.restore)
}

// backupQuery reads the parameters. It refuses unknown ones, or a misspelled dry_run would restore.
func (a *API) backupQuery(r *http.Request, names ...string) (q url.Values, bucket string, f *failure) {
	if a.cfg.Backups == nil {
		return nil, "", refusal(http.StatusNotImplemented, 0, "this node does not support backups")
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, "", bad(badParameter, err.Error())
	}
	for name := range q {
		if name != "type" && name != "bucket" && !slices.Contains(names, name) {
			return nil, "", bad(badParameter, fmt.Sprintf("unknown query parameter %.40q", name))
		}
	}
	if q.Get("bucket") != "" {
		bucket = ring.Key{Type: q.Get("type"), Bucket: q.Get("bucket")}.Name()
	} else if q.Has("bucket") || q.Has("type") {
		return nil, "", bad(badParameter, "the bucket query parameter is missing or empty")
	}
	return q, bucket, nil
}

// backupFlag reads a Boolean parameter, which is false if it is absent.
func backupFlag(q url.Values, name string) (bool, *failure) {
	if q.Has(name) && q.Get(name) != "true" && q.Get(name) != "false" {
		return false, bad(badParameter, name+" must be true or false")
	}
	return q.Get(name) == "true", nil
}

func backupFailure(err error) *failure {
	if errors.Is(err, backup.ErrDataLoss) {
		return refusal(http.StatusConflict, unavailable, err.Error())
	}
	if errors.Is(err, backup.ErrRequest) {
		return bad(badParameter, err.Error())
	}
	return later(unavailable, err.Error())
}

func (a *API) getBackup(x *exchange, r *http.Request) *failure {
	q, bucket, f := a.backupQuery(r, "partition", "after", "unless", "partial")
	if f != nil {
		return f
	}
	partial, f := backupFlag(q, "partial")
	if f != nil {
		return f
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.cfg.Timeout)
	defer cancel()
	var page []byte
	p, err := strconv.ParseUint(q.Get("partition"), 10, 16)
	switch {
	case !q.Has("partition"):
		page, err = a.cfg.Backups.Begin(bucket)
	case err != nil:
		return bad(badParameter, fmt.Sprintf("%.40q is not a valid partition number", q.Get("partition")))
	default:
		page, err = a.cfg.Backups.Page(ctx, backup.Query{
			Partition: uint16(p), Bucket: bucket, After: q.Get("after"), Unless: q.Get("unless"), Partial: partial,
		})
	}
	if err != nil {
		return backupFailure(err)
	}
	if !a.answers.Take(int64(len(page))) {
		return noRoom()
	}
	x.held += int64(len(page))
	x.sendWithin(timeToRead(x.held))
	x.Header()["Content-Type"] = []string{"application/octet-stream"}
	x.Header()["Cache-Control"] = []string{"no-store"}
	x.send(http.StatusOK, page)
	return nil
}

func (a *API) restore(x *exchange, r *http.Request) *failure {
	q, bucket, f := a.backupQuery(r, "revive", "dry_run", "fast")
	if f != nil {
		return f
	}
	o := backup.Options{Bucket: bucket}
	for name, flag := range map[string]*bool{"revive": &o.Revive, "dry_run": &o.DryRun, "fast": &o.Fast} {
		if *flag, f = backupFlag(q, name); f != nil {
			return f
		}
	}
	page, err := readBody(x, r, archive.MaxBytes+firstBytes) // the largest block, and a header
	if err != nil {
		return x.bodyFailure(err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.cfg.MaxTimeout)
	defer cancel()
	report, err := a.cfg.Backups.Restore(ctx, page, o)
	if err != nil {
		return backupFailure(err)
	}
	x.json(http.StatusOK, report)
	return nil
}

package backupjob

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"cartwheel/client"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/job"
)

var errOtherCluster = errors.New("the response comes from a different cluster than the earlier responses")

// dataLossError is a response with status 409; see [backup.ErrDataLoss].
type dataLossError struct{ error }

// Is matches [backup.ErrDataLoss], which arrives over HTTP as a status code.
func (dataLossError) Is(target error) bool { return target == backup.ErrDataLoss }

// page is one response of GET /backup.
type page struct {
	archive.Header
	blocks  []archive.Block
	warning string
}

// fetchPage makes one attempt to get a page. If cluster is not empty, the page must come from the cluster with that id.
func (j *Job) fetchPage(ctx context.Context, cluster string, query url.Values) (page, error) {
	body, warning, err := j.Client.BackupPage(ctx, j.withBucket(query))
	if status, ok := errors.AsType[*client.StatusError](err); ok && status.Status == http.StatusConflict {
		return page{}, dataLossError{errors.New(status.Message)}
	}
	if err != nil {
		return page{}, err
	}
	defer body.Close()

	h, blocks, err := archive.ReadPage(body)
	if err != nil {
		return page{}, job.Transient(fmt.Errorf("read a page of the backup: %w", err))
	}
	if cluster != "" && h.Cluster != cluster {
		return page{}, errOtherCluster
	}
	return page{h, blocks, warning}, nil
}

// sendPage makes one attempt to restore a header and blocks.
func (j *Job) sendPage(ctx context.Context, h archive.Header, blocks ...archive.Block) (report backup.Report, err error) {
	body, err := archive.Encode(h, blocks...)
	if err != nil {
		return report, err
	}

	// Properties affect the keys outside the prefix too, so properties that were reset must stay reset.
	keepsResets := j.Prefix != "" && len(h.Properties) > 0
	revive := j.Revive && !keepsResets
	query := url.Values{"revive": {strconv.FormatBool(revive)}, "dry_run": {strconv.FormatBool(j.DryRun)}, "fast": {strconv.FormatBool(j.Fast)}}

	err = j.Client.RestorePage(ctx, j.withBucket(query), body, &report)
	if status, ok := errors.AsType[*client.StatusError](err); ok && status.Status == http.StatusRequestTimeout {
		return report, job.Transient(err)
	}
	if err == nil && report.Counts == nil {
		return report, errors.New("the response is not a restore report")
	}
	return report, err
}

// postRestore is sendPage with retries.
func (j *Job) postRestore(ctx context.Context, h archive.Header, blocks ...archive.Block) (report backup.Report, err error) {
	err = j.Retry(ctx, j.RetryFor, func() error {
		report, err = j.sendPage(ctx, h, blocks...)
		return err
	})
	return report, err
}

// retryIfReachable retries the first request of a job. It fails at once if no endpoint has responded, which is probably a typing error.
func (j *Job) retryIfReachable(ctx context.Context, attempt func() error) error {
	return j.Retry(ctx, j.RetryFor, func() error {
		err := attempt()

		_, isFromProxy := errors.AsType[*client.StatusError](err)
		if errors.Is(err, client.ErrUnreachable) && !isFromProxy && !j.hasResponse.Load() {
			return job.Permanent(err)
		}
		j.hasResponse.Store(true)
		return err
	})
}

func (j *Job) withBucket(query url.Values) url.Values {
	if j.Bucket != "" {
		query.Set("type", j.Type)
		query.Set("bucket", j.Bucket)
	}
	return query
}

// isUnavailable reports whether a node has responded that it cannot read a page. An overload says nothing about the owners.
func isUnavailable(err error) bool {
	_, is503 := errors.AsType[*client.QuorumError](err)
	return is503 && !errors.Is(err, client.ErrOverloaded)
}

package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

const (
	backupPath    = "/backup"
	backupTimeout = time.Minute
	// restoreTimeout exceeds the node's own limit of five minutes, so that the node can report the cause.
	restoreTimeout = 6 * time.Minute
)

// BackupPage requests one page of a backup from the admin API, with the parameters in query. The caller must read the
// page without pauses, and close it. A warning means that the page may be incomplete, and does not reach Config.OnWarning.
func (c *Client) BackupPage(ctx context.Context, query url.Values) (page io.ReadCloser, warning string, err error) {
	resp, err := c.do(ctx, call{
		method: http.MethodGet, path: backupPath, query: query, accept: "*/*", timeout: backupTimeout, omitTimeout: true,
		// Objects can exceed maxResponseBytes. The properties are not streamed, so that a node with a majority is preferred.
		stream: query.Has("partition"), watchBody: true,
	})
	if err != nil {
		return nil, "", err
	}
	if resp.status != http.StatusOK {
		return nil, "", resp.statusError()
	}

	page = resp.stream
	if page == nil {
		page = io.NopCloser(bytes.NewReader(resp.body))
	}
	return page, resp.header.Get(headerWarning), nil
}

// RestorePage sends one page of a backup to the admin API, with the parameters in query, and decodes the node's JSON
// response into report. It is safe to repeat.
func (c *Client) RestorePage(ctx context.Context, query url.Values, page []byte, report any) error {
	resp, err := c.do(ctx, call{
		method: http.MethodPost, path: "/restore", query: query, accept: "application/json", timeout: restoreTimeout, omitTimeout: true,
		header: http.Header{"Content-Type": {"application/octet-stream"}}, body: page,
	})
	if err != nil {
		return err
	}
	if resp.status != http.StatusOK {
		return resp.statusError()
	}

	if err := json.Unmarshal(resp.body, report); err != nil {
		return fmt.Errorf("client: decode the response from %s/restore: %w", resp.endpoint, err)
	}
	return nil
}

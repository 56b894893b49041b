package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// clientHost is the host of all HTTP clients. The nemesis never cuts its links.
const clientHost = "10.0.9.1"

// newHTTPClient returns a client for the HTTP API of all nodes.
func (c *Cluster) newHTTPClient() *http.Client {
	from := c.net.Host(clientHost)
	return &http.Client{
		Timeout: 8 * time.Second,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return from.Dial(ctx, addr) },
		},
	}
}

// createBucket sets the planned n_val and last-write-wins properties on the clients' bucket, and
// waits until every node has them. It returns false if it has failed the test.
func (c *Cluster) createBucket() bool {
	bucket := clientKey(0).Bucket
	want := map[string]any{"n_val": float64(c.plan.nval), "last_write_wins": c.plan.lastWriteWins}
	if c.plan.isZoneHistory() || c.plan.scenario == scenarioSix {
		want["w"] = "local_quorum"
	}
	if !c.waitFor("the bucket properties to be accepted", func() bool { return c.setProps(0, bucket, want) == nil }) {
		return false
	}
	return c.waitFor("all nodes to have the bucket properties", func() bool {
		for _, i := range c.activeMachines() {
			got, err := c.getProps(i, bucket)
			if err != nil || got["n_val"] != want["n_val"] || got["last_write_wins"] != want["last_write_wins"] {
				return false
			}
		}
		return true
	})
}

// createBucketType creates a bucket type with the given request body, and waits until every node
// has it. It returns false if it has failed the test.
func (c *Cluster) createBucketType(name, body string) bool {
	path := "/types/" + name + "/props"
	created := func() bool {
		status, _ := c.sendRequest(c.activeMachines()[0], http.MethodPut, path, body)
		return status == http.StatusNoContent
	}
	isMissingOn := func(i int) bool {
		status, _ := c.sendRequest(i, http.MethodGet, path, "")
		return status != http.StatusOK
	}
	return c.waitFor("the creation of "+path, created) &&
		c.waitFor("all nodes to have "+path, func() bool { return !slices.ContainsFunc(c.activeMachines(), isMissingOn) })
}

// errPropsRejected means that a node has definitely rejected a change of bucket properties.
var errPropsRejected = errors.New("sim: the bucket properties were rejected")

// setProps changes the properties of a bucket through machine i. After any error other than
// errPropsRejected, the outcome is unknown.
func (c *Cluster) setProps(i int, bucket string, values map[string]any) error {
	body, err := json.Marshal(map[string]any{"props": values})
	if err != nil {
		return err
	}
	req, err := http.NewRequest(http.MethodPut, c.propsURL(i, bucket), strings.NewReader(string(body)))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusConflict:
		return errPropsRejected
	}
	return fmt.Errorf("set the properties of %s: %s", bucket, resp.Status)
}

// getProps returns machine i's view of the properties of a bucket.
func (c *Cluster) getProps(i int, bucket string) (map[string]any, error) {
	resp, err := c.http.Get(c.propsURL(i, bucket))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var result struct{ Props map[string]any }
	if err := json.NewDecoder(resp.Body).Decode(&result); err != nil {
		return nil, err
	}
	return result.Props, nil
}

func (c *Cluster) propsURL(i int, bucket string) string {
	return "http://" + c.machines[i].host + ":80/buckets/" + bucket + "/props"
}

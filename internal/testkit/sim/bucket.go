package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// clientHost is the host of all HTTP clients. The nemesis never cuts its links.
const clientHost = "10.0.9.1"

const clientTimeout = 8 * time.Second

// newHTTPClient returns a client for the HTTP API of all nodes.
func (c *Cluster) newHTTPClient() *http.Client {
	from := c.net.Host(clientHost)
	return &http.Client{
		Timeout: clientTimeout,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return from.Dial(ctx, addr) },
		},
	}
}

// send sends a client's request to a machine. If there is no complete response, the status is 0 and the body describes the error.
func (c *Cluster) send(via int, method, path, body string, header http.Header) nodetest.Response {
	return c.sendWithin(clientTimeout, via, method, path, body, header)
}

// sendWithin is like send, with the given timeout.
func (c *Cluster) sendWithin(timeout time.Duration, via int, method, path, body string, header http.Header) nodetest.Response {
	req, err := http.NewRequest(method, "http://"+c.machines[via].host+":80"+path, strings.NewReader(body))
	if err != nil {
		return nodetest.Response{Body: err.Error()}
	}
	maps.Copy(req.Header, header)
	client := *c.http
	client.Timeout = timeout
	resp, err := client.Do(req)
	if err != nil {
		return nodetest.Response{Body: err.Error()}
	}
	defer resp.Body.Close()
	read, err := io.ReadAll(resp.Body)
	if err != nil {
		return nodetest.Response{Body: err.Error()}
	}
	return nodetest.Response{Status: resp.StatusCode, Header: resp.Header, Body: string(read)}
}

var jsonHeader = http.Header{"Content-Type": {"application/json"}}

// sendRequest sends an operator's HTTP request to machine i. It returns the status and the text of
// the whole response, including its headers. If there is no response, the status is 0 and the text
// describes the error.
func (c *Cluster) sendRequest(i int, method, path, body string) (int, string) {
	resp := c.sendWithin(time.Minute, i, method, path, body, jsonHeader)
	return resp.Status, fmt.Sprintf("%d %v\n%s", resp.Status, resp.Header, resp.Body)
}

// bucketProps returns the properties of the clients' buckets.
func (p plan) bucketProps() map[string]any {
	props := map[string]any{"n_val": float64(p.nval), "last_write_wins": p.lastWriteWins}
	if p.isZoneHistory() || p.scenario == scenarioSix {
		props["w"] = "local_quorum"
	}
	return props
}

// createBucket sets the planned n_val and last-write-wins properties on the clients' bucket, and
// waits until every node has them. It returns false if it has failed the test.
func (c *Cluster) createBucket() bool {
	bucket, want := clientKey(0).Bucket, c.plan.bucketProps()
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
	return c.spreadProps("/types/"+name+"/props", body, "")
}

// spreadProps puts body at the path of a bucket's or type's properties, and waits until every node
// returns properties that contain want. It returns false if it has failed the test.
func (c *Cluster) spreadProps(path, body, want string) bool {
	isAccepted := func() bool {
		status, _ := c.sendRequest(c.activeMachines()[0], http.MethodPut, path, body)
		return status == http.StatusNoContent
	}
	isMissingOn := func(i int) bool {
		status, text := c.sendRequest(i, http.MethodGet, path, "")
		return status != http.StatusOK || !strings.Contains(text, want)
	}
	return c.waitFor(path+" to accept "+body, isAccepted) &&
		c.waitFor("all nodes to have "+body+" at "+path, func() bool { return !slices.ContainsFunc(c.activeMachines(), isMissingOn) })
}

// errPropsRejected means that a node has definitely rejected a change of bucket properties.
var errPropsRejected = errors.New("sim: the bucket properties were rejected")

// errPropsUnconfirmed means that a node has saved a change of bucket properties, but a member that lacks it could still write.
var errPropsUnconfirmed = errors.New("sim: the bucket properties are saved but unconfirmed")

// setProps changes the properties of a bucket through machine i. After any error other than
// errPropsRejected, the outcome is unknown.
func (c *Cluster) setProps(i int, bucket string, values map[string]any) error {
	body, err := json.Marshal(map[string]any{"props": values})
	if err != nil {
		return err
	}
	resp := c.send(i, http.MethodPut, "/buckets/"+bucket+"/props", string(body), jsonHeader)
	switch resp.Status {
	case http.StatusNoContent:
		return nil
	case http.StatusConflict:
		return errPropsRejected
	}
	if resp.Header.Get("X-Cartwheel-Error-Code") == "change_unconfirmed" {
		return errPropsUnconfirmed
	}
	return fmt.Errorf("set the properties of %s: %v", bucket, resp)
}

// getProps returns machine i's view of the properties of a bucket.
func (c *Cluster) getProps(i int, bucket string) (map[string]any, error) {
	resp := c.send(i, http.MethodGet, "/buckets/"+bucket+"/props", "", nil)
	var result struct{ Props map[string]any }
	if err := json.Unmarshal([]byte(resp.Body), &result); err != nil {
		return nil, fmt.Errorf("decode the response %v: %w", resp, err)
	}
	return result.Props, nil
}

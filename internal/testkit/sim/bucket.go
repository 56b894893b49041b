package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
)

// newHTTP returns a client of the HTTP interfaces of all nodes. It is a host of its own: the nemesis
// does nothing to its links.
func (c *Cluster) newHTTP() *http.Client {
	from := c.net.Host("10.0.9.1")
	return &http.Client{
		Timeout: 8 * time.Second,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return from.Dial(ctx, addr) },
		},
	}
}

// found has the bucket that clients write to made as the plan says, and waits until every node
// knows it.
func (c *Cluster) found() bool {
	bucket := keyOf(0).Bucket
	want := map[string]any{"n_val": float64(c.plan.nval), "last_write_wins": c.plan.lossy}
	if !c.await("the bucket's properties being taken", func() bool { return c.setProps(0, bucket, want) == nil }) {
		return false
	}
	return c.await("all nodes knowing the bucket", func() bool {
		for _, i := range c.up() {
			got, err := c.props(i, bucket)
			if err != nil || got["n_val"] != want["n_val"] || got["last_write_wins"] != want["last_write_wins"] {
				return false
			}
		}
		return true
	})
}

// errRefused is the answer to a change of properties that was not made, and will not be.
var errRefused = errors.New("sim: the properties are refused")

// setProps changes properties of a bucket at machine i. Another error than errRefused leaves open
// whether they changed.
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
		return errRefused
	}
	return fmt.Errorf("set the properties of %s: %s", bucket, resp.Status)
}

// props returns the properties of a bucket as machine i knows them.
func (c *Cluster) props(i int, bucket string) (map[string]any, error) {
	resp, err := c.http.Get(c.propsURL(i, bucket))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct{ Props map[string]any }
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return nil, err
	}
	return answer.Props, nil
}

func (c *Cluster) propsURL(i int, bucket string) string {
	return "http://" + c.machines[i].host + ":80/buckets/" + bucket + "/props"
}

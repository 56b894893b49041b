package bulk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/recordfile"
)

// asPreviousRelease makes an export take a node for one of the PreviousRelease, and so read each key by itself.
type asPreviousRelease struct{ http.RoundTripper }

func (p asPreviousRelease) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.RoundTripper.RoundTrip(r)
	if err == nil && r.URL.Query().Has("partial") {
		resp.Header.Set("X-Cartwheel-Warning", `"partial" has no effect on a list of keys.`)
	}
	return resp, err
}

func exportThrough(c *client.Client, bucket client.Bucket, read client.Quorum) (string, error) {
	var out bytes.Buffer
	e := Exporter{Client: c, Bucket: bucket, Read: client.GetOptions{Quorum: read}, Out: recordfile.NewWriter(&out)}
	err := e.Run(context.Background())
	return out.String(), err
}

// storeEveryKindOfKey returns the number of keys in each bucket that an export can write.
func storeEveryKindOfKey(t *testing.T, c *client.Client) map[client.Bucket]int {
	ctx := t.Context()
	plain := client.Bucket{Name: "b"}
	put := func(key client.Key, v client.Value) {
		_, err := c.Put(ctx, key, v, client.PutOptions{AddSibling: key.Type == ""})
		nodetest.Must(t, err)
	}
	apply := func(key client.Key, op client.Operation) {
		_, err := c.Apply(ctx, key, op, client.ApplyOptions{})
		nodetest.Must(t, err)
	}

	text := client.Value{ContentType: "text/plain", Body: []byte("<\u2028\x00>")}
	put(plain.Key("binary\xff %41"), client.Value{Body: []byte{0xff, 0}, ContentEncoding: "gzip", TTL: time.Hour})
	put(plain.Key("empty"), client.Value{ContentType: "text/plain", Body: []byte{}})
	put(plain.Key("json"), client.Value{ContentType: "application/json", Body: []byte("{ \"a\": 1 }\n")})
	put(plain.Key("large"), client.Value{ContentType: "text/plain", Body: bytes.Repeat([]byte("é\n"), 200_000)})
	put(plain.Key("meta"), client.Value{ContentType: "text/plain", Body: []byte("v"), Meta: map[string]string{"m": "\uFFFD"},
		Extra: http.Header{"X-Riak-Index-A_bin": {"x"}}})
	put(plain.Key("siblings"), text)
	put(plain.Key("siblings"), text)

	const counters = maxGroupKeys + 3
	for i := range counters {
		_, err := c.RiakAPI().Apply(ctx, plain.Key(fmt.Sprint("counter", i)), client.CounterOp(i+1), client.ApplyOptions{})
		nodetest.Must(t, err)
	}

	sets, sketches := client.Bucket{Type: "sets", Name: "b"}, client.Bucket{Type: "hlls", Name: "b"}
	consistent := client.Bucket{Type: "consistent", Name: "b"}
	apply(sets.Key("k\xff"), client.SetOp{Add: []string{"a", "<b>"}})
	apply(sketches.Key("k"), client.SketchOp{Add: []string{"a", "b"}})
	put(consistent.Key("k"), text)
	return map[client.Bucket]int{plain: 6 + counters, sets: 1, sketches: 1, consistent: 1}
}

func TestExportEqualsSingleReads(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		c := connectTo(nodes[0])
		single, err := client.New(client.Config{
			HTTPClient: &http.Client{Transport: asPreviousRelease{env.HTTP.Transport}}, Endpoints: []string{nodes[0].Self().HTTP},
		})
		nodetest.Must(t, err)
		defer single.Close()

		for bucket, keys := range storeEveryKindOfKey(t, c) {
			got, err := exportThrough(c, bucket, client.Quorum{})
			want, singleErr := exportThrough(single, bucket, client.Quorum{})
			nodetest.Must(t, errors.Join(err, singleErr))
			if got != want || strings.Count(got, "\n") != keys || strings.Contains(got, counterContentType) {
				t.Errorf("%v: the list gives\n%.3000s\nand single reads give\n%.3000s", bucket, got, want)
			}
		}
	})
}

func TestExportKeepsItsReadOptions(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		c := connectTo(nodes[0])
		nodes[0].Put("k", "v")
		env.AwaitInSync(nodes)

		check := func(read client.Quorum, wantError string) {
			t.Helper()
			text, err := exportThrough(c, client.Bucket{Name: "b"}, read)
			if wantError != "" {
				nodetest.WantErrorWith(t, err, wantError)
			} else if err != nil || !strings.Contains(text, `"value":"v"`) {
				t.Errorf("%+v: got %q and %v", read, text, err)
			}
		}

		check(client.Quorum{R: "all"}, "")
		check(client.Quorum{R: "4"}, "n_val")
		check(client.Quorum{R: "some"}, "must be an integer")
		check(client.Quorum{Consistency: client.ConsistencyLinearizable}, "consistent")

		nodes[0].SetProps(http.StatusNoContent, "b", `{"r":"all"}`)
		env.CutApart(nodes[:2], nodes[2:])
		check(client.Quorum{}, "cannot be read")
		check(client.Quorum{R: "2"}, "")
		check(client.Quorum{Consistency: client.ConsistencyQuorum}, "")
		check(client.Quorum{R: "2", PR: "all"}, "cannot be read")
	})
}

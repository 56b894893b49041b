package clustertest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

// updateHook is an HTTP transport that calls a function before each update, which fails if the
// function returns an error.
type updateHook struct {
	next   http.RoundTripper
	before func() error
}

func (h updateHook) RoundTrip(r *http.Request) (*http.Response, error) {
	if h.before != nil && r.Method == http.MethodPost {
		if err := h.before(); err != nil {
			return nil, errors.Join(err, r.Body.Close())
		}
	}
	return h.next.RoundTrip(r)
}

// newClient returns a client of this node that does not retry. beforeUpdate may be nil.
func newClient(m *nodetest.Node, beforeUpdate func() error) *client.Client {
	c, err := client.New(client.Config{
		Endpoints: []string{m.Self().HTTP}, Retries: -1, HTTPClient: &http.Client{Transport: updateHook{m.Env.HTTP.Transport, beforeUpdate}},
		OnWarning: func(string) {},
	})
	nodetest.Must(m.Env.T, err)
	m.Env.T.Cleanup(c.Close)
	return c
}

func bucketB(typ string) client.Bucket { return client.Bucket{Type: typ, Name: "b"} }

func exportText(t *testing.T, c *client.Client, typ string) string {
	t.Helper()
	var out strings.Builder
	nodetest.Must(t, (&bulk.Exporter{Client: c, Bucket: bucketB(typ), Out: recordfile.NewWriter(&out)}).Run(t.Context()))
	return out.String()
}

// loadText loads records into the bucket b of a type, and returns the reasons of the failures.
func loadText(t *testing.T, c *client.Client, typ, text string, replace bool) string {
	t.Helper()
	l := bulk.Loader{Client: c, Bucket: bucketB(typ), Replace: replace, Clients: 4, Batch: 100, Explain: error.Error}
	in, err := recordfile.NewReader(strings.NewReader(text), recordfile.Options{})
	if err == nil {
		err = l.Run(t.Context(), in)
	}
	if err != nil {
		return err.Error()
	}
	failures, _ := l.Failures()
	return strings.Join(failures, "\n")
}

func TestTypedValuesAreExportedAndLoaded(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m, other := env.StartCluster(1, nodetest.TwoPartitions)[0], env.Start(env.Config("other", 9, 1))
		env.AwaitSettled(other)
		for round := range 3 {
			postMovedValues(m, round)
		}
		postOperation(m, "/types/counters/buckets/b/datatypes/%FF", "0", "X-Cartwheel-Expires", "2001-01-01T00:00:00Z")
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/plain", "E1", "Content-Type", "application/riak_counter")
		from, to := newClient(m, nil), newClient(other, nil)
		for typ, want := range map[string]string{
			"":         `{"key":"k","datatype":"counter","value":6}` + "\n" + `{"key":"plain","context":`,
			"counters": `{"key_base64":"/w==","datatype":"counter","value":0,"expires":"2001-01-01T00:00:00Z"}`,
			"sets":     `"datatype":"set","value":["e0","e1","e2"]}`, "gsets": `"datatype":"gset"`,
			"hlls": `"datatype":"hll","value":3,"sketch":"`, "maps": `"datatype":"map","value":{"n_counter":3,`,
		} {
			text := exportText(t, from, typ)
			if failures := loadText(t, to, typ, text, false) + loadText(t, to, typ, text, false) + loadText(t, from, typ, text, true); failures != "" {
				t.Errorf("%s: %s", typ, failures)
			}
			if again := exportText(t, to, typ); !strings.Contains(text, want) || typ != "" && again != text {
				t.Errorf("%s: the export is\n%sand after the load\n%swant %s", typ, text, again, want)
			}
		}
		wantMovedValues(m)
		wantMovedValues(other)
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/buckets/b/keys/plain", ""), "E1")
	})
}

func TestLoadIntoExistingTypedValues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		c := newClient(m, nil)
		const (
			old     = `{"a_counter":5,"f_flag":true,"m_map":{"gone_map":{"n_counter":1},"s_set":["x","y"]},"r_register":"old"}`
			changed = `{"a_counter":-2,"f_flag":false,"m_map":{"s_set":["y","z"]},"r_register":""}`
			expires = `,"expires":"2001-01-01T00:00:00Z"`
		)
		for i, row := range []struct {
			dataType, before, record string
			replace                  bool
			after, failure           string
		}{
			{"counter", "5", "7", false, "5", "use --replace"},
			{"counter", "5", "-7", true, "-7", ""},
			{"counter", "9223372036854775807", "-7", true, "9223372036854775807", "exceeds 64 bits"},
			{"counter", "5", "5" + expires, true, "5" + expires, ""},
			{"set", `["a"]` + expires, `["b","b"]`, false, `["a","b"]` + expires, ""},
			{"set", `["a"]`, `["b"]` + expires, false, `["a","b"]`, ""},
			{"set", `["a","b"]` + expires, `["b","c"]`, true, `["b","c"]`, ""},
			{"set", `["a"]` + expires, `["a"]`, true, `["a"]`, ""},
			{"set", `["a"]`, `[]`, true, `[]`, ""},
			{"set", `[]`, `[]`, false, `[]`, ""},
			{"gset", `["a"]`, `["a","b"]`, true, `["a","b"]`, ""},
			{"gset", `["a"]`, `["b"]`, true, `["a"]`, "cannot be removed"},
			{"map", old, changed, true, changed, ""},
			{"map", old, changed, false, old, "use --replace"},
			{"map", old, `{}`, true, `{}`, ""},
			{"map", `{"a_counter":1}`, `{"a_counter":1,"b_counter":0,"f_flag":false,"m_map":{"m_map":{}},"s_set":[]}`, false,
				`{"a_counter":1,"b_counter":0,"f_flag":false,"m_map":{"m_map":{}},"s_set":[]}`, ""},
		} {
			typ := row.dataType + "s"
			line := func(value string) string {
				return fmt.Sprintf(`{"key":"k%d","datatype":%q,"value":%s}`+"\n", i, row.dataType, value)
			}
			failures := loadText(t, c, typ, line(row.before), false) + loadText(t, c, typ, line(row.record), row.replace)
			if got := exportText(t, c, typ); !strings.Contains(got, line(row.after)) || !strings.Contains(failures, row.failure) ||
				(failures == "") != (row.failure == "") {
				t.Errorf("%+v: %s\n%s", row, failures, got)
			}
		}

		m.Put("text", "v")
		for _, row := range []struct{ typ, record, failure string }{
			{"gsets", `{"key":"x","datatype":"set","value":["a"]}`, "but the bucket has the data type gset"},
			{"", `{"key":"x","datatype":"set","value":["a"]}`, "but the bucket has no data type"},
			{"none", `{"key":"x","datatype":"set","value":["a"]}`, `the bucket type "none" does not exist`},
			{"sets", `{"key":"x","value":["a"]}`, "does not accept plain values"},
			{"", `{"key":"text","datatype":"counter","value":1}`, "the key is not a counter"},
		} {
			for _, replace := range []bool{false, true} {
				if got := loadText(t, c, row.typ, row.record, replace); !strings.Contains(got, row.failure) {
					t.Errorf("%+v: %s", row, got)
				}
			}
		}
		m.Get("text", "v")
	})
}

func TestRepeatedLoadCountsOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		const path, record = "/types/counters/buckets/b/datatypes/k", `{"key":"k","datatype":"counter","value":5}` + "\n"
		// Both loads find no value before either of them writes.
		var haveRead, loads sync.WaitGroup
		haveRead.Add(2)
		for _, m := range nodes[:2] {
			c := newClient(m, func() error { haveRead.Done(); haveRead.Wait(); return nil })
			loads.Go(func() {
				if failures := loadText(t, c, "counters", record, false); failures != "" {
					t.Error(failures)
				}
			})
		}
		loads.Wait()
		wantJSONValue(nodes[2], path, "5")

		// The tombstone remembers the first load, which must not make the second load look like a retry.
		nodes[0].Want(http.StatusNoContent, "DELETE", "/types/counters/buckets/b/keys/k", "")
		nodes[2].StopAbruptly()
		env.Await("the member to be down", func() bool { return slices.Contains(nodes[0].View().Alive, false) })
		if failures := loadText(t, newClient(nodes[0], nil), "counters", record+record, false); failures != "" {
			t.Error(failures)
		}
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "GET", path, ""), `"value":5}`)
	})
}

func TestInterruptedLoadOfLargeValueLosesNothing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		const path = "/types/maps/buckets/b/datatypes/k"
		postOperation(m, path, `{"update":{"n_counter":1,"s_set":{"add":"old"}}}`)
		// The JSON is larger than a request may be, although the stored value is small.
		var elements []string
		for i := range 200 {
			elements = append(elements, fmt.Sprintf(`"%03d%s"`, i, strings.Repeat(`\u0001`, 1000)))
		}
		value := `{"n_counter":7,"s_set":[` + strings.Join(elements, ",") + `]}`
		record := `{"key":"k","datatype":"map","value":` + value + `}`
		var updates atomic.Int64
		failing := newClient(m, func() error {
			if updates.Add(1) > 1 {
				return errors.New("interrupted")
			}
			return nil
		})
		failures := loadText(t, failing, "maps", record, true)
		if body := m.Want(http.StatusOK, "GET", path, "").Body; !strings.Contains(failures, "interrupted") ||
			!strings.Contains(body, `"old"`) || !strings.Contains(body, elements[0]) {
			t.Errorf("%s: the interrupted load has left %.100s", cmp.Or(failures, "no failure"), body)
		}
		if failures := loadText(t, newClient(m, nil), "maps", record, true); failures != "" {
			t.Error(failures)
		}
		wantJSONValue(m, path, value)
	})
}

package staged

import (
	"fmt"
	"strings"
	"sync"

	"cartwheel/internal/testkit/nodetest"
)

// These paths follow /v1. The last write wins in the bucket of LWWKey.
const (
	PlainKey   = "/buckets/b/keys/k"
	LWWKey     = "/buckets/lww/keys/k"
	CounterKey = "/types/counters/buckets/b/datatypes/k"
	SetKey     = "/types/sets/buckets/b/datatypes/k"
)

// V1Key is the whole path of PlainKey.
const V1Key = "/v1/buckets/b/keys/k"

// ObjectPath returns the path at which a data type or a legacy counter is deleted.
func ObjectPath(path string) string {
	return strings.NewReplacer("/datatypes/", "/keys/", "/b/counters/", "/b/keys/").Replace(path)
}

// ContextOf returns the context of a data type or a legacy counter.
func ContextOf(m *nodetest.Node, path string) string {
	m.Env.T.Helper()
	return m.Want(200, "GET", ObjectPath(path), "").Header.Get("X-Riak-Vclock")
}

// Call is a request without a request id, as curl sends it. Its path follows /v1.
type Call struct{ Method, Path, Body string }

// NewCall returns the call with the given method, path and body.
func NewCall(method, path, body string) Call { return Call{method, path, body} }

// WithQuery returns the call with a query.
func (c Call) WithQuery(query string) Call {
	c.Path += "?" + query
	return c
}

// WantSuccess sends the call to a node, and ends the test if it fails.
func (c Call) WantSuccess(m *nodetest.Node) {
	m.Env.T.Helper()
	if resp, err := m.Request(c.Method, "/v1"+c.Path, c.Body, "Content-Type", "application/json"); err != nil || resp.Status >= 300 {
		m.Env.T.Fatalf("%v at %s: %v, %v", c, m.Config.Name, resp, err)
	}
}

// SendBurst quickly sends the same update 300 times, which is more than a data type's key remembers.
func SendBurst(m *nodetest.Node, update Call) {
	var clients sync.WaitGroup
	for range 30 {
		clients.Go(func() {
			for range 10 {
				m.Want(204, update.Method, "/v1"+update.Path, update.Body, "Content-Type", "application/json")
			}
		})
	}
	clients.Wait()
}

// Overwrite writes the value 2 many times in sequence, each with a new request id and the given attempt number. It
// then writes the value 3. query holds the quorums.
func (c *Cluster) Overwrite(m *nodetest.Node, path, query string, count, attempt int) {
	_, context := c.Read(m, path+"?r=1")
	for i := range count {
		headers := NumberedAttempt(1000+i, attempt)
		if attempt == 1 {
			headers = FirstAttempt(i)
		}
		headers = append(headers, "X-Cartwheel-Context", context)
		context = m.Want(200, "PUT", "/v1"+path+"?returnbody=true"+query, "2", headers...).Header.Get("X-Cartwheel-Context")
	}
	m.Want(200, "PUT", "/v1"+path+"?returnbody=true"+query, "3", "Content-Type", "application/json", "X-Cartwheel-Context", context)
}

// RemoveTea reads the set, and returns the remove with the context of that read.
func RemoveTea(m *nodetest.Node, query string) Call {
	return Call{"POST", SetKey, fmt.Sprintf(`{"remove":"tea","context":%q}`, ContextOf(m, SetKey+query))}
}

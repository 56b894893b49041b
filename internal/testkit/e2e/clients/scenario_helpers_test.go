package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// awkwardKey has the characters that a client must escape in a path.
const awkwardKey = "a+b c/d?e#f%41&é"

const hourMillis = 3_600_000

// plainTypes are the bucket types whose keys have plain values.
var plainTypes = []string{"default", "consistent"}

func increment(key string) request { return request{Op: "increment", Type: "counters", Key: key} }

// claim returns a linearizable write that succeeds only if the key has no value.
func claim(key string) request {
	return request{Op: "put", Type: "consistent", Key: key, Value: "taken", IfAbsent: true}
}

// scenario is the run of one scenario with one language, in buckets of its own.
type scenario struct {
	*testing.T
	*cluster
	language language
	bucket   string
	// emptyContexts has the context of each key from before its first sibling.
	emptyContexts map[string]string
}

func (c *cluster) forEachLanguage(t *testing.T, run func(*scenario)) {
	for _, l := range languages {
		c.runInLanguage(t, l, run)
	}
}

func (c *cluster) forAllLanguagesAtOnce(t *testing.T, run func(*scenario)) {
	var group sync.WaitGroup
	for _, l := range languages {
		group.Go(func() { c.runInLanguage(t, l, run) })
	}
	group.Wait()
}

func (c *cluster) runInLanguage(t *testing.T, l language, run func(*scenario)) {
	t.Run(l.name, func(t *testing.T) {
		switch l.interpreter {
		case "python3":
			e2e.RequirePython(t)
		case "node":
			e2e.RequireNodeJS(t)
		}
		run(&scenario{T: t, cluster: c, language: l, bucket: strings.ReplaceAll(t.Name(), "/", "-"), emptyContexts: map[string]string{}})
	})
}

func (s *scenario) connect(endpoints ...string) *driver {
	return s.language.startDriver(s.T, s.bucket, endpoints)
}

// connectThroughProxy starts a client whose first request goes to the first of the nodes.
func (s *scenario) connectThroughProxy(nodes ...string) (*driver, *proxy) {
	p := startProxy(s.T, nodes...)
	return s.connect(p.endpoints...), p
}

func (s *scenario) key(bucketType, key string) client.Key {
	return client.Key{Type: bucketType, Bucket: s.bucket, Key: key}
}

func (s *scenario) put(key, value string) {
	s.Helper()
	s.send(http.MethodPut, "default", "/keys/"+url.PathEscape(key)+"?w=all", value, "Content-Type", "text/plain")
}

// send writes to a path below the scenario's bucket, without any of the clients. The headers are pairs of name and value.
func (s *scenario) send(method, bucketType, path, body string, headers ...string) {
	s.Helper()
	req, err := http.NewRequestWithContext(s.Context(), method, s.bucketURL(bucketType)+path, strings.NewReader(body))
	must(s.T, err)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	response, err := lab.HTTP.Do(req)
	must(s.T, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		s.Fatalf("%s %s returns %d: %s (error: %v)", method, path, response.StatusCode, text, err)
	}
}

func (s *scenario) bucketURL(bucketType string) string {
	return s.urls[0] + "/v1/types/" + bucketType + "/buckets/" + url.PathEscape(s.bucket)
}

// addSibling stores a text beside the values of a key, without any of the clients.
func (s *scenario) addSibling(key, value string, headers ...string) {
	s.Helper()
	if s.emptyContexts[key] == "" {
		s.emptyContexts[key] = s.stored("default", key).Context
	}

	nothing := s.emptyContexts[key]
	s.send(http.MethodPut, "default", "/keys/"+key+"?w=all", value, slices.Concat(
		[]string{"Content-Type", "text/plain", "X-Cartwheel-Context", nothing}, headers)...)
}

// storedKey is a key as the HTTP API shows it.
type storedKey struct {
	storedValue
	Status   int           `json:"status"`
	Context  string        `json:"context"`
	Siblings []storedValue `json:"siblings"`
}

type storedValue struct {
	Value           any                 `json:"value"` // a string, unless the key has a data type
	Base64          []byte              `json:"base64"`
	Expires         time.Time           `json:"expires"`
	ContentType     string              `json:"content_type"`
	ContentEncoding string              `json:"content_encoding"`
	Meta            map[string]string   `json:"meta"`
	Indexes         map[string][]string `json:"indexes"`
}

// stored reads a key with all of its siblings, without any of the clients.
func (s *scenario) stored(bucketType, key string) (stored storedKey) {
	s.Helper()
	query := "?inline_json=false"
	if bucketType == "default" {
		query += "&r=all&resolve=siblings"
	}
	line := toJSON(map[string]string{"op": "get", "key": key})

	response, err := lab.HTTP.Post(s.bucketURL(bucketType)+"/batch"+query, "application/x-ndjson", strings.NewReader(line))
	must(s.T, err)
	defer response.Body.Close()
	must(s.T, json.NewDecoder(response.Body).Decode(&stored))
	if !slices.Contains([]int{http.StatusOK, http.StatusNotFound, http.StatusConflict}, stored.Status) {
		s.Fatalf("the read of %s returns %d with the status %d", key, response.StatusCode, stored.Status)
	}
	return stored
}

// expectStored checks all siblings of a key, in sorted order.
func (s *scenario) expectStored(bucketType, key string, want ...string) {
	s.Helper()
	stored := s.stored(bucketType, key)
	if stored.Status == http.StatusOK && stored.Siblings == nil {
		stored.Siblings = []storedValue{stored.storedValue}
	}

	var got []string
	for _, sibling := range stored.Siblings {
		got = append(got, fmt.Sprint(sibling.Value))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.Errorf("the key %s in the type %s has %.100q, want %.100q", key, bucketType, got, want)
	}
}

// expectExpiry checks that a time is one lifetime after some moment between start and now.
func (s *scenario) expectExpiry(got, start time.Time, lifetime time.Duration) {
	s.Helper()
	written := got.Add(-lifetime)
	if written.Before(start.Add(-time.Second)) || written.After(time.Now().Add(time.Second)) {
		s.Errorf("the expiry time is %v, want %v after a write that began at %v", got, lifetime, start)
	}
}

// expect compares two values deeply.
func (s *scenario) expect(what string, got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Errorf("%s: got %s, want %s", what, toJSON(got), toJSON(want))
	}
}

// expectWords checks that a message has each of the words, in any case.
func (s *scenario) expectWords(message string, words ...string) {
	s.Helper()
	for _, word := range words {
		if !strings.Contains(strings.ToLower(message), word) {
			s.Errorf("the message %q lacks %q", message, word)
		}
	}
}

// setFeed sets how long the bucket's feed keeps changes. "0" turns the feed off.
func (s *scenario) setFeed(retention string) {
	s.Helper()
	must(s.T, s.admin.SetProperties(s.Context(), client.Bucket{Name: s.bucket}, map[string]any{"changes": retention}))
}

// takeLock waits for a lock, and checks that its fencing token is higher than that of the previous holder.
func (s *scenario) takeLock(key string, previous uint64) *client.Lease {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), e2e.ShortTimeout)
	defer cancel()
	lease, err := s.admin.Lock(ctx, s.key("consistent", key), time.Hour)
	must(s.T, err)
	if previous == 0 || lease.Token() <= previous {
		s.Errorf("the fencing token %d follows %d", lease.Token(), previous)
	}
	return lease
}

func (s *scenario) expectValue(key, want string) {
	s.Helper()
	s.expectStored("default", key, want)
}

func (s *scenario) expectCount(key string, want int64) {
	s.Helper()
	value, err := s.admin.GetTyped(s.Context(), s.key("counters", key), client.TypedGetOptions{})
	must(s.T, err)
	got, err := value.Counter()
	must(s.T, err)
	if got != want {
		s.Errorf("the counter %s is %d, want %d", key, got, want)
	}
}

func (s *scenario) expectStrings(got []string, want ...string) {
	s.Helper()
	if !slices.Equal(got, want) {
		s.Errorf("got %q, want %q", got, want)
	}
}

// connectInGo starts a Go client for the same bucket, to which the scenario's client can pass its results.
func (s *scenario) connectInGo() *driver { return languages[0].startDriver(s.T, s.bucket, s.urls) }

package client

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"testing"
)

// The tests with real nodes, and the comparison with the hash of package ring, are in node/ringaware_test.go.

func TestAppendCoordinators(t *testing.T) {
	routes := &Routes{Owners: [][]int{{7, 8, 9}}}
	for _, tt := range []struct {
		name      string
		n         int
		kind      RequestKind
		owners    []int
		first     []int // the members that come first for some key
		perKeyOne bool  // a key always has the same first member
	}{
		{"read", 3, ReadRequest, []int{7, 8, 9}, []int{7, 8, 9}, false},
		{"write", 3, WriteRequest, []int{7, 8, 9}, []int{7, 8, 9}, true},
		{"update", 3, SerializedRequest, []int{7, 8, 9}, []int{7}, true},
		{"low n_val", 2, WriteRequest, []int{7, 8}, []int{7, 8}, true},
		{"high n_val", 5, WriteRequest, []int{7, 8, 9}, []int{7, 8, 9}, true},
		{"unknown n_val", 0, ReadRequest, []int{7}, []int{7}, true},
	} {
		const keys = 3000
		counts, stable := map[int]int{}, true
		for i := range keys {
			key := Key{Bucket: "b", Key: strconv.Itoa(i)}
			got := routes.AppendCoordinators(nil, key, tt.n, tt.kind)
			if !slices.Equal(slices.Sorted(slices.Values(got)), tt.owners) {
				t.Fatalf("%s: got the owners %v, want %v", tt.name, got, tt.owners)
			}
			counts[got[0]]++
			stable = stable && routes.AppendCoordinators(nil, key, tt.n, tt.kind)[0] == got[0]
		}
		for _, m := range tt.first {
			if counts[m] < keys/len(tt.first)*3/4 || len(counts) != len(tt.first) || stable != tt.perKeyOne {
				t.Errorf("%s: the first choices are %v, and the same for a key: %v", tt.name, counts, stable)
			}
		}
	}
}

func TestKindOfCall(t *testing.T) {
	for _, tt := range []struct {
		receipt string
		call    call
		n       int
		want    RequestKind
	}{
		{"replicas=2 n=3 ring=7", call{}, 3, ReadRequest},
		{"replicas=2 n=3 ring=7", call{write: true}, 3, WriteRequest},
		{"n=2 ring=7 consistency=quorum", call{write: true, routing: routing{isUpdate: true}}, 2, SerializedRequest},
		{"n=5 ring=7 consistency=linearizable", call{write: true}, 5, SerializedRequest},
		{"n=5 ring=7 consistency=linearizable", call{}, 5, ReadRequest},
		{"n=-1 ring=7", call{}, 0, ReadRequest},
	} {
		info, version := parseRoutingFields(tt.receipt)
		if got := info.kindOf(&tt.call); got != tt.want || info.n != tt.n || version != 7 {
			t.Errorf("%q: kind %d with n=%d and ring %d, want kind %d with n=%d", tt.receipt, got, info.n, version, tt.want, tt.n)
		}
	}
}

func TestValidateRoutes(t *testing.T) {
	one := []RouteMember{{ID: "a"}}
	for name, r := range map[string]Routes{
		"empty":            {},
		"three partitions": {Members: one, Owners: [][]int{{0}, {0}, {0}}},
		"no owner":         {Members: one, Owners: [][]int{{0}, {}}},
		"unknown owner":    {Members: one, Owners: [][]int{{1}}},
		"negative owner":   {Members: one, Owners: [][]int{{-1}}},
		"no id":            {Members: []RouteMember{{}}, Owners: [][]int{{0}}},
	} {
		if r.validate() == nil {
			t.Errorf("%s: the table was accepted", name)
		}
	}
}

func TestAllowedMemberAddresses(t *testing.T) {
	proxied := &http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: "proxy.test"})}}
	for _, tt := range []struct {
		cfg   Config
		addrs []string
		want  string // the URL of the first member, or "" if the client must not connect to that member
	}{
		{Config{Endpoints: []string{"http://a.test"}}, []string{"b.test:80"}, "http://b.test:80"},
		{Config{Endpoints: []string{"http://a.test"}}, []string{"[::1]:80"}, "http://[::1]:80"},
		{Config{Endpoints: []string{"https://a.test"}, Token: "t"}, []string{"b.test:80"}, "https://b.test:80"},
		{Config{Endpoints: []string{"http://localhost", "HTTPS://a.test"}}, []string{"127.0.0.1:80"}, "https://127.0.0.1:80"},
		{Config{Endpoints: []string{"http://localhost"}, Token: "t"}, []string{"127.0.0.1:80"}, "http://127.0.0.1:80"},
		{Config{Endpoints: []string{"http://localhost"}, Token: "t"}, []string{"b.test:80"}, ""},
		{Config{HTTPClient: proxied}, []string{"b.test:80"}, ""},
		{Config{}, []string{"b.test:80", "b.test:80"}, ""},
		{Config{}, []string{""}, ""},
		{Config{}, []string{"b.test"}, ""},
		{Config{}, []string{"b.test:80/path"}, ""},
		{Config{}, []string{"user@b.test:80"}, ""},
	} {
		if tt.cfg.HTTPClient == nil {
			tt.cfg.HTTPClient = &http.Client{Transport: &http.Transport{}} // The environment may name a proxy.
		}
		c, err := New(tt.cfg)
		if err != nil {
			t.Fatal(err)
		}
		var members []RouteMember
		for _, addr := range tt.addrs {
			members = append(members, RouteMember{HTTP: addr})
		}
		s, got := newMemberSet(c, members), ""
		if s.allowed[0] {
			got = s.client.endpoints.baseURLs[0]
		}
		if got != tt.want {
			t.Errorf("endpoints %v and members %q: got %q, want %q", tt.cfg.Endpoints, tt.addrs, got, tt.want)
		}
		s.close()
		c.Close()
	}
}

func TestRingAwareNeedsStandardTransport(t *testing.T) {
	wrapped := &http.Client{Transport: struct{ http.RoundTripper }{}}
	if _, err := New(Config{RingAware: true, HTTPClient: wrapped}); err == nil {
		t.Error("New accepted a transport whose connections it cannot check")
	}
}

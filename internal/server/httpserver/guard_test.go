package httpserver

import (
	"net/http/httptest"
	"strings"
	"testing"
)

// The guard allows clients other than browsers, and pages from the node's own host. It rejects all
// other pages.
func TestGuard(t *testing.T) {
	loopback := Guard{Loopback: true, Names: []string{"127.0.0.1", "db.shop.example"}, Allowed: []string{"Carts.example", "[::1]"}}
	open := Guard{Names: []string{"0.0.0.0", "10.0.0.1"}, Allowed: []string{"carts.example"}}
	withTokens := Guard{RequiresTokens: func() bool { return true }}
	type headers = []string
	for _, test := range []struct {
		name         string
		guard        Guard
		method, host string
		header       headers
		want         int // 0 means allowed
		words        string
	}{
		{"address", loopback, "GET", "127.0.0.1:8098", nil, 0, ""},
		{"address of the default port", loopback, "PUT", "127.0.0.1", nil, 0, ""},
		{"another address", loopback, "GET", "192.168.1.7:8098", nil, 0, ""},
		{"short address", loopback, "GET", "127.1:8098", nil, 0, ""},
		{"IPv6", loopback, "GET", "[::1]:8098", nil, 0, ""},
		{"IPv6 of the default port", loopback, "GET", "[::1]", nil, 0, ""},
		{"localhost", loopback, "DELETE", "localhost:8098", nil, 0, ""},
		{"mixed case and trailing dot", loopback, "GET", "LocalHost.:8098", nil, 0, ""},
		{"below localhost", loopback, "GET", "n1.localhost:8098", nil, 0, ""},
		{"name of --http or --advertise", loopback, "GET", "db.shop.example:8098", nil, 0, ""},
		{"name of --allow-host", loopback, "GET", "carts.example", nil, 0, ""},

		{"rebound name", loopback, "GET", "rebind.example:8098", nil, 421, `"rebind.example"`},
		{"rebound name, with advice", loopback, "PUT", "Rebind.example.", nil, 421, "--allow-host rebind.example "},
		{"rebound name and its page", loopback, "PUT", "rebind.example:8098", headers{"Origin", "http://rebind.example:8098"}, 421, ""},
		{"rebound name that says that it comes from a proxy", loopback, "GET", "rebind.example:8098",
			headers{"X-Forwarded-Host", "localhost", "X-Forwarded-For", "127.0.0.1", "Forwarded", "host=localhost"}, 421, ""},
		{"below a known name", loopback, "GET", "x.carts.example", nil, 421, ""},
		{"like localhost", loopback, "GET", "notlocalhost.example", nil, 421, ""},
		{"like an address", loopback, "GET", "127.0.0.1.example:8098", nil, 421, ""},
		{"no top-level domain", loopback, "GET", "rebind.example..:8098", nil, 421, ""},

		{"program in a container", loopback, "PUT", "host.docker.internal:8098", nil, 0, ""},
		{"proxy that names its servers", loopback, "GET", "cartwheel", nil, 0, ""},
		{"browser in an untrusted network", loopback, "GET", "cartwheel", headers{"Accept-Language", ""}, 421, ""},
		{"the same by another name", loopback, "GET", "host.docker.internal:8098", headers{"Accept-Language", "de"}, 421, ""},

		{"node in a network, by a name that it does not know", open, "GET", "cw1.shop.example:8098", nil, 0, ""},
		{"browser with a rebound name", open, "GET", "rebind.example:8098", headers{"Accept-Language", "*"}, 421, "--allow-host rebind.example "},
		{"the same over HTTPS", open, "GET", "rebind.example", headers{"Accept-Language", "de", "Sec-Fetch-Mode", "cors", "Sec-Fetch-Site", "same-origin"}, 421, ""},
		{"browser with an allowed name", open, "GET", "carts.example", headers{"Accept-Language", "de"}, 0, ""},
		{"browser at a published port", open, "GET", "127.0.0.1:8098", headers{"Accept-Language", "de"}, 0, ""},
		{"browser at a node with tokens", withTokens, "GET", "cw1.shop.example", headers{"Accept-Language", "de"}, 0, ""},
		{"fetch of Node.js", open, "GET", "cw1.shop.example", headers{"Accept-Language", "*", "Sec-Fetch-Mode", "cors"}, 0, ""},
		{"an unknown name from its own page", open, "PUT", "cw1.shop.example:8098", headers{"Origin", "http://cw1.shop.example:8098"}, 0, ""},

		// the browser hides the response from the page
		{"foreign page reads", loopback, "GET", "127.0.0.1:8098", headers{"Origin", "http://foreign.example"}, 0, ""},
		{"foreign page writes", loopback, "POST", "127.0.0.1:8098", headers{"Origin", "http://foreign.example"}, 403, `"http://foreign.example"`},
		{"foreign page writes, with advice", open, "PUT", "10.0.0.1:8098", headers{"Origin", "http://foreign.example:81"}, 403, "--allow-host foreign.example "},
		{"foreign page deletes", open, "DELETE", "10.0.0.1:8098", headers{"Origin", "https://foreign.example"}, 403, ""},
		{"page with an opaque origin", loopback, "POST", "127.0.0.1:8098", headers{"Origin", "null"}, 403, "another site"},
		{"foreign page, without its name", loopback, "POST", "127.0.0.1:8098", headers{"Sec-Fetch-Site", "cross-site"}, 403, ""},
		{"another server of this machine", loopback, "POST", "127.0.0.1:8098",
			headers{"Origin", "http://127.0.0.1:3000", "Sec-Fetch-Site", "same-site"}, 403, ""},
		{"page that may write", loopback, "POST", "127.0.0.1:8098", headers{"Origin", "https://carts.example:8443", "Sec-Fetch-Site", "cross-site"}, 0, ""},
		{"page that may write, by address", loopback, "POST", "127.0.0.1:8098", headers{"Origin", "http://[::1]:3000"}, 0, ""},
		{"the node's own page", loopback, "POST", "127.0.0.1:8098", headers{"Origin", "http://127.0.0.1:8098"}, 0, ""},
		{"page of a proxy that sends the address", loopback, "POST", "127.0.0.1:8098",
			headers{"Origin", "http://shop.example:81", "X-Forwarded-Host", "shop.example:81, inner"}, 0, ""},
		{"page of a proxy with TLS", loopback, "POST", "127.0.0.1:8098",
			headers{"Origin", "https://shop.example", "Sec-Fetch-Site", "same-origin"}, 0, ""},
		{"foreign page through a proxy", loopback, "POST", "127.0.0.1:8098",
			headers{"Origin", "http://foreign.example", "X-Forwarded-Host", "shop.example"}, 403, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := httptest.NewRequest(test.method, "/buckets/b/keys/k", nil)
			r.Host = test.host
			for i := 0; i < len(test.header); i += 2 {
				r.Header[test.header[i]] = []string{test.header[i+1]}
			}
			if status, why := test.guard.Check(r); status != test.want || !strings.Contains(why, test.words) {
				t.Errorf("%d %q, want %d %q", status, why, test.want, test.words)
			}
		})
	}
	for _, host := range []string{"rebind.example", ""} {
		r := httptest.NewRequest("GET", "/buckets/b/keys/k", nil)
		r.Host, r.ProtoMajor, r.ProtoMinor = host, 1, 0
		if status, why := loopback.Check(r); status != 0 {
			t.Errorf("HTTP/1.0, which no browser speaks, with the host %q: %d %s", host, status, why)
		}
	}
}

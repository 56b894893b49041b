package httpapi_test

import (
	"bufio"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	. "cartwheel/internal/testkit/apitest"
)

// Riak's clients split multipart responses in different ways, without a MIME parser.
func TestClientsReadSiblings(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	want := []string{"", "a\nb", "one value", "{\"x\":[1]}"}
	for _, v := range want {
		Do(a, "PUT", KeyPath, v, "Content-Type", "text/plain", "X-Riak-Meta-Of", "a client")
	}
	r := Want300(t, Do(a, "GET", KeyPath, "", "Accept", "multipart/mixed, application/json;q=0.7, */*;q=0.5"))
	kind, body := r.Header.Get("Content-Type"), ReadText(t, r)
	// Some clients take everything after the equals sign as the boundary, and others only letters
	// and digits.
	boundary, ok := strings.CutPrefix(kind, "multipart/mixed; boundary=")
	if !ok || !regexp.MustCompile(`^[A-Za-z0-9]{20,70}$`).MatchString(boundary) {
		t.Fatalf("the type is %s", kind)
	}
	// value checks the headers of a part, and returns the text after them.
	value := func(part string) string {
		header, v, ok := strings.Cut(part, "\r\n\r\n")
		if !ok || !strings.Contains(header, "\r\nEtag: ") || !strings.HasPrefix(strings.TrimPrefix(header, "\r\n"), "Content-Type: text/plain\r\n") {
			t.Errorf("not a header: %q", header)
		}
		return v
	}
	for client, read := range map[string]func() []string{
		"python and riak-js: a boundary has a line of its own": func() (found []string) {
			parts := regexp.MustCompile(`\r?\n--`+boundary+`(?:--)?\r?\n`).Split(body, -1)
			for _, p := range parts[1 : len(parts)-1] {
				found = append(found, value(p))
			}
			return found
		},
		"erlang and nodiak: a line end follows each value": func() (found []string) {
			parts := strings.Split(strings.TrimPrefix(body, "\r\n"), "--"+boundary)
			if parts[0] != "" || parts[len(parts)-1] != "--\r\n" {
				t.Errorf("the body begins with %q and ends with %q", parts[0], parts[len(parts)-1])
			}
			for _, p := range parts[1 : len(parts)-1] {
				v := value(p)
				found = append(found, v[:len(v)-2])
			}
			return found
		},
	} {
		got := read()
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", client, got, want)
		}
	}
}

// Clients split the Link header at commas, and match each link against these patterns.
func TestClientsReadLinks(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	present := `</buckets/a%20b/keys/k%2F1>; riaktag="t"`
	old := `</riak/people/x,y>; riaktag="a friend"`
	Put(t, a, KeyPath, "v", "Link", present+", "+old)
	for path, form := range map[string]string{
		KeyPath:     `^</buckets/([^/]+)/keys/([^/]+)>; riaktag="([^"]+)"$`,
		"/riak/b/k": `^</riak/([^/]+)/([^/]+)>; riaktag="([^"]+)"$`,
	} {
		var found []string
		for one := range strings.SplitSeq(Do(a, "GET", path, "").Header.Get("Link"), ",") {
			if m := regexp.MustCompile(form).FindStringSubmatch(strings.TrimSpace(one)); m != nil {
				found = append(found, strings.Join(m[1:], " "))
			}
		}
		if want := []string{"a%20b k%2F1 t", "people x%2Cy a friend"}; !slices.Equal(found, want) {
			t.Errorf("%s: got %q, want %q", path, found, want)
		}
	}
}

// The Erlang client compares header names case-sensitively.
func TestHeaderNamesKeepTheirCase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewCluster(t).NewAPI(t)
		Put(t, a, "/buckets/b/keys/ab", "v")
		c := serve(t, a).Dial()
		defer c.Close()
		raw := sendGet(t, c, bufio.NewReader(c), "/buckets/b/keys/ab/?r=quorum") // The trailing slash is ignored.
		for _, name := range []string{"Content-Type", "X-Riak-Vclock", "ETag", "Last-Modified", "Link", "Content-Length"} {
			if !strings.Contains(raw, "\r\n"+name+": ") {
				t.Errorf("no %s in %s", name, raw)
			}
		}
	})
}

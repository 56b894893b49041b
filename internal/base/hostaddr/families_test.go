package hostaddr

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// These are the types of query and the response codes of DNS.
const typeA, typeAAAA = 1, 28

var responseCodes = map[string]byte{"empty": 0, "SERVFAIL": 2, "NXDOMAIN": 3, "REFUSED": 5}

// scriptedDNS responds to Go's real resolver, without a socket. For each type of query, it has a
// list of responses, and repeats the last one.
type scriptedDNS struct {
	mu        sync.Mutex
	responses map[uint16][]string
}

func (s *scriptedDNS) dial(context.Context, string, string) (net.Conn, error) {
	return &dnsConn{server: s}, nil
}

func (s *scriptedDNS) next(kind uint16) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	responses := s.responses[kind]
	if len(responses) > 1 {
		s.responses[kind] = responses[1:]
	}
	return responses[0]
}

// dnsConn speaks DNS over TCP, where each message starts with two bytes of length.
type dnsConn struct {
	net.Conn
	server   *scriptedDNS
	response bytes.Buffer
}

func (c *dnsConn) Read(p []byte) (int, error)  { return c.response.Read(p) }
func (c *dnsConn) SetDeadline(time.Time) error { return nil }
func (c *dnsConn) Close() error                { return nil }

func (c *dnsConn) Write(query []byte) (int, error) {
	const headerBytes = 12
	message := query[2:]
	nameEnd := headerBytes + bytes.IndexByte(message[headerBytes:], 0) + 1
	question := message[headerBytes : nameEnd+4] // the name, the type and the class

	response := c.server.next(binary.BigEndian.Uint16(message[nameEnd:]))
	if response == "timeout" {
		return 0, os.ErrDeadlineExceeded
	}

	var record []byte
	var records byte
	code, isCode := responseCodes[response]
	if !isCode {
		ip := netip.MustParseAddr(response).AsSlice()
		ttlAndLength := []byte{0, 0, 0, 0, 0, byte(len(ip))}
		record = slices.Concat(question, ttlAndLength, ip)
		records = 1
	}

	const authoritativeResponse = 0x84
	header := []byte{message[0], message[1], authoritativeResponse, code, 0, 1, 0, records, 0, 0, 0, 0}
	packed := slices.Concat(header, question, record)
	c.response.Write(binary.BigEndian.AppendUint16(nil, uint16(len(packed))))
	c.response.Write(packed)
	return len(query), nil
}

func TestCacheKeepsTheFamilyWhoseQueryFails(t *testing.T) {
	server := new(scriptedDNS)
	original := net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: server.dial}
	defer func() { net.DefaultResolver = original }()

	const host = "db.test."
	c := NewCache(nil, nil)
	defer c.Close()

	for _, step := range []struct{ name, a, aaaa, want string }{
		{"the first lookup is partial", "127.0.0.1", "SERVFAIL", "[127.0.0.1]"},
		{"the only family fails", "SERVFAIL", "empty", "[127.0.0.1]"},
		{"the name gains a family", "127.0.0.1", "::1", "[127.0.0.1 ::1]"},
		{"IPv4 fails", "SERVFAIL", "::1", "[127.0.0.1 ::1]"},
		{"IPv4 is refused", "REFUSED", "::1", "[127.0.0.1 ::1]"},
		{"IPv4 times out", "timeout", "::1", "[127.0.0.1 ::1]"},
		{"IPv4 is missing once", "empty 127.0.0.1", "::1", "[127.0.0.1 ::1]"},
		{"IPv4 moves while IPv6 fails", "127.0.0.2", "SERVFAIL", "[127.0.0.2 ::1]"},
		{"IPv6 is removed", "127.0.0.2", "empty", "[127.0.0.2]"},
		{"the second query finds another host", "empty 127.0.0.9", "::1", "[::1]"},
		{"the name is deleted", "NXDOMAIN", "NXDOMAIN", "[]"},
	} {
		server.responses = map[uint16][]string{
			typeA:    strings.Fields(step.a),
			typeAAAA: strings.Fields(step.aaaa),
		}
		entry := c.refresh(host) // Lookup would stop waiting after slowLookup.
		c.lookups.Wait()

		got := slices.SortedFunc(slices.Values(entry.ips), netip.Addr.Compare)
		if fmt.Sprint(got) != step.want || (entry.err != nil) != (len(got) == 0) {
			t.Errorf("%s: got %v and %v, want %s", step.name, got, entry.err, step.want)
		}
	}
}

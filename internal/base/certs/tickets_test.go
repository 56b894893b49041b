package certs

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// ticketClient connects to the HTTP port's configuration. Like OpenSSL, it ignores empty tickets.
type ticketClient struct {
	server  *Store
	config  *tls.Config
	session *tls.ClientSessionState
	tickets int // the tickets received that were not empty
}

func newTicketClient(server *Store, version uint16, certificates ...tls.Certificate) *ticketClient {
	c := &ticketClient{server: server}
	c.config = &tls.Config{
		ServerName: "localhost", RootCAs: server.HTTPTLS().ClientCAs,
		MaxVersion: version, Certificates: certificates, ClientSessionCache: c,
	}
	return c
}

func (c *ticketClient) Get(string) (*tls.ClientSessionState, bool) {
	return c.session, c.session != nil
}

func (c *ticketClient) Put(_ string, session *tls.ClientSessionState) {
	ticket, _, err := session.ResumptionState()
	check(err)
	if len(ticket) > 0 {
		c.session = session
		c.tickets++
	}
}

// connect makes one connection, and returns its state at the server.
func (c *ticketClient) connect() (tls.ConnectionState, error) {
	clientEnd, serverEnd := net.Pipe()
	clientErr := make(chan error)
	go func() {
		_, err := io.ReadAll(tls.Client(clientEnd, c.config))
		clientErr <- errors.Join(err, clientEnd.Close())
	}()

	server := tls.Server(serverEnd, c.server.HTTPTLS())
	check(server.SetDeadline(time.Now().Add(time.Second)))
	err := errors.Join(server.Handshake(), server.Close(), <-clientErr)
	return server.ConnectionState(), err
}

func TestOnlyResumedTLS12SessionsKeepTheirTickets(t *testing.T) {
	const connections = 4
	synctest.Test(t, func(t *testing.T) {
		s, _ := openNodeA(t, must(NewAuthority(ourCluster, Days(99))), "")
		for version, want := range map[uint16]int{tls.VersionTLS12: 1, tls.VersionTLS13: connections} {
			c := newTicketClient(s, version)
			for i := range connections {
				if isResumed := must(c.connect()).DidResume; isResumed != (i > 0) {
					t.Errorf("%s: connection %d has DidResume=%t", tls.VersionName(version), i, isResumed)
				}
			}
			if c.tickets != want {
				t.Errorf("%s: got %d tickets, want %d", tls.VersionName(version), c.tickets, want)
			}
		}
	})
}

func TestKeptTicketOutlastsKeyRotationsForAWeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := openNodeA(t, must(NewAuthority(ourCluster, Days(99))), "")
		c := newTicketClient(s, tls.VersionTLS12)
		for day := range 9 {
			if isResumed := must(c.connect()).DidResume; isResumed != (day%7 != 0) {
				t.Errorf("the connection on day %d has DidResume=%t", day, isResumed)
			}
			time.Sleep(24*time.Hour + time.Minute)
		}
	})
}

func TestKeptTicketEndsWithEitherCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := must(NewAuthority(ourCluster, Days(99)))
		s, dir := openNodeA(t, a, "")
		c := newTicketClient(s, tls.VersionTLS12, must(a.Issue(RoleClient, "shop", Days(1))).Certificate())
		for _, certificate := range []string{"first", "renewed"} {
			check(must(a.Issue(RoleNode, "a", Days(9))).Write(dir, RoleNode))
			must(s.Reload())
			for i := range 3 {
				if cs := must(c.connect()); cs.DidResume != (i > 0) || s.ClientName(&cs) != "shop" {
					t.Errorf("connection %d with the %s certificate has DidResume=%t and the client %q", i, certificate, cs.DidResume, s.ClientName(&cs))
				}
			}
		}

		time.Sleep(48 * time.Hour)
		_, err := c.connect()
		wantError(t, err, "certificate has expired")
	})
}

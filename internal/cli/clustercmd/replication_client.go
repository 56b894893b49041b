package clustercmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"cartwheel/client"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
)

// withClient is like remote.WithClient, but the client adds n to its membership changes, because client.MemberChange has no
// fields for N.
func (n newN) withClient(remote *connect.Remote, do func(*client.Client) error) error {
	if n == (newN{}) {
		return remote.WithClient(do)
	}
	cfg, err := remote.ClientConfig()
	if err != nil {
		return err
	}
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: cfg.TLS}
	defer base.CloseIdleConnections()
	cfg.TLS, cfg.GiveUpSilent = nil, true
	cfg.HTTPClient = &http.Client{
		Transport:     changeTransport{base, n},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	c, err := client.New(cfg)
	if err != nil {
		return exit.Usagef("%v", errmsg.Plain(err))
	}
	defer c.Close()
	return do(c)
}

// changeTransport adds n to the body of each POST, which must be a membership change.
type changeTransport struct {
	base http.RoundTripper
	n    newN
}

func (t changeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost {
		return t.base.RoundTrip(r)
	}
	defer r.Body.Close()
	change := struct {
		client.MemberChange
		newN
		Plan bool `json:"plan,omitempty"`
	}{newN: t.n}
	if err := json.NewDecoder(r.Body).Decode(&change); err != nil {
		return nil, fmt.Errorf("decode the membership change: %w", err)
	}
	body, err := json.Marshal(change)
	if err != nil {
		return nil, fmt.Errorf("encode the membership change: %w", err)
	}
	r = r.Clone(r.Context())
	r.Body, r.GetBody, r.ContentLength = io.NopCloser(bytes.NewReader(body)), nil, int64(len(body))
	return t.base.RoundTrip(r)
}

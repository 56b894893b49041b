package devcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/certs"
	"cartwheel/internal/base/timeutil"
)

const (
	membersUpTimeout  = 30 * time.Second
	membersUpInterval = 50 * time.Millisecond
)

// errNoAccess means that the admin token is missing or has been revoked, which waiting cannot fix.
var errNoAccess = errors.New("dev has no valid token")

// awaitMembersUp waits until every running node sees all the others as up. A node is ready before
// gossip has told it of every member, so a first "cartwheel status" could report one as down.
//
// The cluster already serves requests, so a failed check only causes a warning. The result is an
// error only if ctx is done.
func (cfg Config) awaitMembersUp(ctx context.Context, c *cluster) error {
	httpClient := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tlsConfig.Clone()}}
	defer httpClient.CloseIdleConnections()

	limited, cancel := context.WithTimeout(ctx, membersUpTimeout)
	defer cancel()

	for {
		problem := cfg.checkMembersUp(limited, httpClient, c.runningURLs())
		if problem == nil || ctx.Err() != nil {
			return context.Cause(ctx)
		}

		if errors.Is(problem, errNoAccess) || timeutil.Sleep(limited, membersUpInterval) != nil {
			fmt.Fprintf(cfg.Logs, "cannot confirm that all members are up: %v; run \"cartwheel status\"\n", problem)
			return context.Cause(ctx)
		}
	}
}

// runningURLs returns the URL of each node that has not exited, by name.
func (c *cluster) runningURLs() map[string]string {
	urls := map[string]string{}
	for i, process := range c.processes {
		select {
		case <-process.Done():
		default:
			urls[c.members[i].name] = c.clientURL(c.members[i])
		}
	}
	return urls
}

// checkMembersUp returns an error unless each of the given nodes sees the others as up.
func (cfg Config) checkMembersUp(ctx context.Context, httpClient *http.Client, urls map[string]string) error {
	for name, url := range urls {
		members, err := cfg.fetchMembers(ctx, httpClient, url)
		if err != nil {
			return fmt.Errorf("ask %s for the members: %w", name, err)
		}

		for _, m := range members {
			_, isRunning := urls[m.Name]
			if isRunning && !m.Alive {
				return fmt.Errorf("%s sees %s as down", name, m.Name)
			}
		}
	}
	return nil
}

// fetchMembers returns the members as the node at url sees them.
func (cfg Config) fetchMembers(ctx context.Context, httpClient *http.Client, url string) ([]client.Member, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/cluster", nil)
	if err != nil {
		return nil, err
	}
	if cfg.Secure {
		token, err := os.ReadFile(cfg.certsPath(certs.AdminTokenFile))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNoAccess, err)
		}
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}

	resp, err := httpClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK:
		var view client.Cluster
		err := json.NewDecoder(resp.Body).Decode(&view)
		return view.Members, err
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, errNoAccess
	}
	return nil, fmt.Errorf("the response is %s", resp.Status)
}

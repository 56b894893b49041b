package load

import "fmt"

// ConsistentType is the built-in bucket type for linearizable keys.
const ConsistentType = "consistent"

// LinearizableQuery makes a node reject a request unless its key is linearizable.
const LinearizableQuery = "consistency=linearizable"

// errNoSession means that a node has ignored the session of a request.
var errNoSession = fmt.Errorf("%w: the response has no session token, so the node does not support sessions", ErrMalformed)

// maxSessionKeys is the number of keys for which a client keeps a session token, as in the Go client.
const maxSessionKeys = 10_000

// SessionToken returns the client's session token for a key, or "" if it has none.
func (c *Client) SessionToken(key string) string { return c.sessionTokens[key] }

// SetSessionToken makes the client continue the session of a token for a key. It does nothing if the
// token is empty. If the client has too many tokens, it forgets an arbitrary one.
func (c *Client) SetSessionToken(key, token string) {
	if token == "" {
		return
	}
	if c.sessionTokens == nil {
		c.sessionTokens = map[string]string{}
	}
	if len(c.sessionTokens) >= maxSessionKeys && c.sessionTokens[key] == "" {
		for other := range c.sessionTokens {
			delete(c.sessionTokens, other)
			break
		}
	}
	c.sessionTokens[key] = token
}

// continueSession keeps the token of a successful response. A node that ignores sessions causes an
// error, because a run would otherwise report figures for a guarantee that it did not have.
func (c *Client) continueSession() error {
	if len(c.sessionToken) == 0 {
		return errNoSession
	}
	c.SetSessionToken(c.key, string(c.sessionToken))
	return nil
}

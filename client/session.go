package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	headerSession = "X-Cartwheel-Session"
	newSession    = "new" // sent for a key without a token
	// maxTokensPerRequest is the server's limit.
	maxTokensPerRequest = 8
)

// ErrSession means that a [Session] could not keep its guarantees. Either no reachable replica has the
// writes that the session has seen, and the error is a [*QuorumError], or the nodes are too old to
// support sessions. In the second case a write has been executed but is not part of the session, and
// the error is an [*IndeterminateError].
var ErrSession = errors.New("the session guarantees cannot be kept")

// Session is a client that reads its own writes, and never reads an older state of a key than it has
// read before, whatever the quorums and endpoints are. The guarantees hold for each key separately, and
// do not cover lists.
//
// The guarantees include the values that writes return. If a node cannot reach the session's earlier
// writes, an update succeeds without a value, and a put with ReturnBody is stored but fails with [ErrSession].
//
// A session remembers its latest 10,000 keys, each for 5 minutes after the last response. It is safe
// for concurrent use. A call observes the calls that had returned before it began.
type Session struct {
	// Client makes its requests in this session.
	*Client
}

// Session returns a new, empty session. It shares the connections of c, and is usable until c is closed.
func (c *Client) Session() *Session {
	inSession := c.derive()
	inSession.session = newTokenStore()
	return &Session{inSession}
}

// Close does nothing, because the connections belong to the client that created the session.
func (s *Session) Close() {}

// Export returns the state of the session as a string that is valid in a cookie or a URL. The string
// grows with the number of keys, and reveals their names.
func (s *Session) Export() string { return s.session.export(time.Now()) }

// Import adds an exported state to the session, which then also observes everything that the exporting
// session had observed. An empty string adds nothing. After an error, the session is unchanged.
func (s *Session) Import(exported string) error {
	if err := s.session.merge(exported, time.Now()); err != nil {
		return fmt.Errorf("client: the text is not an exported session: %w: %w", err, ErrBadRequest)
	}
	return nil
}

// sessionPath returns the path under which a session stores the tokens of the key at path. It is the
// path of the plain object, also for the routes of data types.
func sessionPath(path string) string {
	segments := strings.Split(path, "/")
	segments[len(segments)-2] = "keys"
	return strings.Join(segments, "/")
}

// doInSession is like do for a request on one key. It sends the key's tokens, and replaces them with
// the token of the response.
func (c *Client) doInSession(ctx context.Context, cl call) (*response, error) {
	var path string
	var sent []string
	createsKey := cl.method == http.MethodPost && strings.HasSuffix(cl.path, "/keys") && strings.Count(cl.path, "/")%2 == 1
	if !createsKey {
		path = sessionPath(cl.path)
		sent = c.session.get(path, time.Now())
	}
	list, err := c.joinTokens(ctx, path, sent)
	if err != nil {
		return nil, err
	}
	if cl.header = cl.header.Clone(); cl.header == nil {
		cl.header = http.Header{}
	}
	cl.header.Set(headerSession, list)
	cl.inSession = true
	resp, err := c.do(ctx, cl)
	if err != nil {
		return nil, err
	}
	if createsKey {
		location := resp.header.Get("Location")
		if location == "" {
			return resp, nil
		}
		path = cl.path + "/" + location[strings.LastIndexByte(location, '/')+1:]
	}
	if token := resp.header.Get(headerSession); advancesSession(resp.status, token) {
		c.session.replace(path, sent, token, time.Now())
	}
	return resp, nil
}

// advancesSession reports whether a response replaces the tokens of its request. A failure only repeats
// them. Storing its token would keep a token that no replica can satisfy from ever expiring.
func advancesSession(status int, token string) bool {
	return isSessionToken(token) && status < http.StatusInternalServerError && status != http.StatusBadRequest
}

// joinTokens returns the value of the session header for the tokens of the key at path. Concurrent
// calls can leave more tokens than one request may have. joinTokens then reads the key with some of
// them, because the response has one token that replaces those.
func (c *Client) joinTokens(ctx context.Context, path string, tokens []string) (string, error) {
	for len(tokens) > maxTokensPerRequest {
		resp, err := c.do(ctx, call{
			method: http.MethodHead, path: path, query: url.Values{"r": {"1"}}, accept: acceptValues, object: true, inSession: true,
			header: http.Header{headerSession: {strings.Join(tokens[:maxTokensPerRequest], ",")}},
		})
		if err != nil {
			return "", err
		}
		joined := resp.header.Get(headerSession)
		if joined == "" {
			return "", resp.statusError()
		}
		tokens = append([]string{joined}, tokens[maxTokensPerRequest:]...)
	}
	return cmp.Or(strings.Join(tokens, ","), newSession), nil
}

// checkSessionSupport returns an error if a node has served a request of a session without returning a
// token, which shows that the node has ignored the session. It then closes the response's stream.
func (r *response) checkSessionSupport() error {
	served := r.status < http.StatusBadRequest || r.status == http.StatusNotFound && r.isKeyNotFound() ||
		r.status < http.StatusInternalServerError && r.header.Get("X-Cartwheel-Receipt") != ""
	if !served || r.header.Get(headerSession) != "" {
		return nil
	}
	if r.stream != nil {
		_ = r.stream.Close() // The body is not needed, so an error does not matter.
	}
	return fmt.Errorf("%w, because the response of %s has no session; check that no proxy drops the header %s", ErrSession, r.endpoint, headerSession)
}

// batchTokens holds the session tokens of one batch request. It is nil outside a session.
type batchTokens struct {
	store *tokenStore
	paths []string            // the session path of each operation in the request
	sent  map[string][]string // by path, the tokens that the key's next result replaces
}

// sessionFieldBytes returns how many bytes to reserve for the field "session" in the line of operation i.
func (b *batch) sessionFieldBytes(i int) (n int) {
	if b.c.session == nil {
		return 0
	}
	for _, token := range b.c.session.get(b.sessionPathOf(i), time.Now()) {
		n += len(token) + 1
	}
	return 2*n + len(`,"session":"new"`) // Concurrent calls may add tokens before the request is sent.
}

func (b *batch) sessionPathOf(i int) string {
	return strings.TrimSuffix(b.path, "batch") + "keys/" + escapeSegment(b.ops[i].Key)
}

// requestBody returns the lines of the operations in [from, end). In a session, it adds the tokens of
// its key to each line.
func (b *batch) requestBody(ctx context.Context, from, end int) (body []byte, tokens *batchTokens, err error) {
	if b.c.session == nil {
		return slices.Concat(b.lines[from:end]...), nil, nil
	}
	tokens = &batchTokens{store: b.c.session, sent: map[string][]string{}}
	lists := map[string]string{}
	for i := from; i < end; i++ {
		path := b.sessionPathOf(i)
		tokens.paths = append(tokens.paths, path)
		if lists[path] == "" {
			tokens.sent[path] = tokens.store.get(path, time.Now())
			if lists[path], err = b.c.joinTokens(ctx, path, tokens.sent[path]); err != nil {
				return nil, nil, err
			}
		}
		line := b.lines[i]
		body = fmt.Appendf(body, "%s,\"session\":%q}\n", line[:len(line)-len("}\n")], lists[path])
	}
	return body, tokens, nil
}

// record stores the token from the result of the request's operation i. The server continues the
// session from line to line, so that token also replaces the token of the key's previous line.
func (t *batchTokens) record(i int, result *batchResultLine) {
	if t == nil || !advancesSession(result.Status, result.Session) {
		return
	}
	path := t.paths[i]
	t.store.replace(path, t.sent[path], result.Session, time.Now())
	t.sent[path] = []string{result.Session}
}

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// Pipeline sends many requests to one node, using HTTP pipelining on a few connections. It needs
// much less CPU time than the node does, which matters when the test and the nodes share two cores.
type Pipeline struct {
	Addr        string // host:port
	Connections int    // the number of parallel connections
	Depth       int    // the number of requests in flight on each connection
	// Timeout limits a whole call of Run.
	Timeout time.Duration

	// Dial opens a connection. If it is nil, a [net.Dialer] is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// PipelineResponse is a response that a [Pipeline] has received. Body is valid only until the next
// response on the same connection is read.
type PipelineResponse struct {
	Status int
	Body   []byte
}

// Run sends the requests 0 to n-1 and passes each response to handle. The function request must
// append the complete request i, with its header and body, to dst. Both functions are called
// concurrently, from one goroutine per connection. Each connection stops at its first error, and
// Run returns all of these errors.
func (p Pipeline) Run(n int, request func(dst []byte, i int) []byte, handle func(i int, a PipelineResponse) error) error {
	errs := make([]error, p.Connections)
	var wg sync.WaitGroup
	for connIndex := range p.Connections {
		wg.Go(func() { errs[connIndex] = p.runConnection(connIndex, n, request, handle) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// runConnection opens one connection and sends its share of the requests: request connIndex, and
// every p.Connections-th request after it.
func (p Pipeline) runConnection(connIndex, n int, request func([]byte, int) []byte, handle func(int, PipelineResponse) error) error {
	dial := p.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(context.Background(), "tcp", p.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(p.Timeout)); err != nil {
		return fmt.Errorf("set the deadline: %w", err)
	}
	r := bufio.NewReaderSize(conn, 64<<10)
	var out, body []byte
	for first := connIndex; first < n; first += p.Connections * p.Depth {
		out = out[:0]
		end := min(n, first+p.Connections*p.Depth)
		for i := first; i < end; i += p.Connections {
			out = request(out, i)
		}
		if _, err := conn.Write(out); err != nil {
			return err
		}
		for i := first; i < end; i += p.Connections {
			resp, err := readResponse(r, body[:0])
			if err == nil {
				err = handle(i, resp)
			}
			if err != nil {
				return fmt.Errorf("request %d to %s: %w", i, p.Addr, err)
			}
			body = resp.Body
		}
	}
	return nil
}

// readResponse reads one HTTP response and appends its body to the given buffer.
func readResponse(r *bufio.Reader, body []byte) (PipelineResponse, error) {
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return PipelineResponse{}, err
	}
	defer resp.Body.Close()
	buffer := bytes.NewBuffer(body)
	_, err = buffer.ReadFrom(resp.Body)
	return PipelineResponse{Status: resp.StatusCode, Body: buffer.Bytes()}, err
}

// AppendGet appends a raw GET request to dst.
func AppendGet(dst []byte, path string) []byte {
	dst = append(append(dst, "GET "...), path...)
	return append(dst, " HTTP/1.1\r\nHost: node\r\n\r\n"...)
}

// AppendPut appends a raw PUT request with the content type text/plain to dst.
func AppendPut(dst []byte, path string, body []byte) []byte {
	dst = append(append(dst, "PUT "...), path...)
	dst = append(dst, " HTTP/1.1\r\nHost: node\r\nContent-Type: text/plain\r\nContent-Length: "...)
	dst = append(strconv.AppendInt(dst, int64(len(body)), 10), "\r\n\r\n"...)
	return append(dst, body...)
}

// ExpectStored returns an error unless the response acknowledges a write.
func ExpectStored(_ int, a PipelineResponse) error {
	if a.Status != http.StatusNoContent {
		return fmt.Errorf("status %d: %.200s", a.Status, a.Body)
	}
	return nil
}

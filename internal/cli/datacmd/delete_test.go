package datacmd_test

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

// The server acts like the last running node of three: it cannot read from a majority, which a delete with a request id
// but without a context requires.
func TestDeleteWithOneNodeLeft(t *testing.T) {
	server := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/buckets/weak/props":
			_, _ = w.Write([]byte(`{"props":{"r":"quorum","rw":1}}`))
		case r.URL.Path == "/buckets/b/props":
			_, _ = w.Write([]byte(`{"props":{"r":1,"rw":"quorum"}}`))
		case r.Method == http.MethodGet && r.URL.Query().Get("r") == "1":
			w.Header().Set("X-Riak-Vclock", "c")
		case r.Method == http.MethodDelete && r.Header.Get("X-Riak-Vclock") == "c":
			w.WriteHeader(http.StatusNoContent)
		default:
			http.Error(w, "R-value unsatisfied: 1/2", http.StatusServiceUnavailable)
		}
	}))
	run := func(flags string) clitest.Result {
		return clitest.Run(t, "", strings.Fields("delete b k --endpoint "+server.URL+" "+flags)...)
	}
	run("--rw 1").Expect(t, "rw=1", 0, "")
	run("--r 1 --w 1").Expect(t, "r=1 and w=1", 0, "")
	run("--rw 2").Expect(t, "rw=2", 5, "", "R-value unsatisfied")
	run("").Expect(t, "the property rw=quorum", 5, "", "R-value unsatisfied", "use --rw 1")
	run("--w 1").Expect(t, "w=1 and the property r=1", 0, "")
	clitest.Run(t, "", "delete", "weak", "k", "--endpoint", server.URL).Expect(t, "the property rw=1", 0, "")
	clitest.Run(t, "", "delete", "weak", "k", "--endpoint", server.URL, "--consistency", "quorum").
		Expect(t, "a consistency level overrides the property", 5, "", "R-value unsatisfied")
	// A repeated delete must not delete a value that was written after the first attempt.
	run("--rw 1 --request-id "+strings.Repeat("a", 32)).Expect(t, "a repeated delete", 5, "", "R-value unsatisfied")
}

// A node warns of write quorums in a read, so the user would be told that the flag which made the delete work had no effect.
func TestDeleteReadsTheContextWithoutWriteQuorums(t *testing.T) {
	server := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			for _, name := range []string{"rw", "w", "pw", "dw"} {
				if r.URL.Query().Has(name) {
					t.Errorf("the read %s has the parameter %s", r.URL, name)
				}
			}
			w.Header().Set("X-Riak-Vclock", "c")
		case r.Header.Get("X-Riak-Vclock") == "c":
			w.WriteHeader(http.StatusNoContent)
		default:
			http.Error(w, "R-value unsatisfied: 1/2", http.StatusServiceUnavailable)
		}
	}))

	for _, flags := range []string{"--rw 1", "--r 1 --w 1 --pw 1 --dw 1"} {
		args := strings.Fields("delete b k --endpoint " + server.URL + " " + flags)
		clitest.Run(t, "", args...).Expect(t, flags, 0, "")
	}
}

package statuscmd_test

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

const explainBody = `{"type":"default","bucket":"b/1","key":"k&2","partition":173,"n_val":3,"n":3,"ring_version":17,
	"preference":["n1","n2","n3","n4"],"owners":[
	{"name":"n1","uuid":"0123456789","alive":true,"digest":"aa","clock":[{"run":"0123456789abcdef","epoch":1,"counter":2}],
	 "siblings":[{"vtag":"T1","content_type":"text/plain","bytes":12,"time":"2023-11-22T09:30:00Z","dot":{"run":"0123456789abcdef","epoch":1,"counter":2}}]},
	{"name":"n2","uuid":"u2","alive":true,"digest":"bb","clock":[{"run":"0123456789abcdef","epoch":1,"counter":1}],
	 "siblings":[{"vtag":"T0","deleted":true,"bytes":0,"time":"2023-11-22T09:29:00Z","dot":{"run":"0123456789abcdef","epoch":1,"counter":1}}]},
	{"name":"n3","uuid":"u3","alive":false,"error":"cannot be reached"}]}`

func TestExplainAdvisesNoReadRepairForLinearizableKeys(t *testing.T) {
	clitest.ServeJSON(t, "/cluster/explain?bucket=b&key=k", strings.Replace(explainBody, `"n":3`, `"n":3,"consistent":true`, 1))
	if got := clitest.Run(t, "", "explain", "b", "k"); !strings.Contains(got.Stdout, "out of sync: n2; if they still differ") {
		t.Errorf("%+v", got)
	}
}

func TestExplain(t *testing.T) {
	clitest.ServeJSON(t, "/cluster/explain?bucket=b%2F1&key=k%262", explainBody)
	want := `key k&2 in bucket b/1 of type default
partition 173, n_val 3, effective n 3, ring version 17
preference list: n1 n2 n3 n4

OWNER  UUID      STATE  REPLICA  VECTOR CLOCK
n1     01234567  up     same     01234567.1:2
n2     u2        up     behind   01234567.1:1
n3     u3        down   unknown  -

values on n1:
  T1  text/plain  12 bytes  2023-11-22T09:30:00Z  dot 01234567.1:2

values on n2:
  T0  deleted  0 bytes  2023-11-22T09:29:00Z  dot 01234567.1:1

n3 did not respond: cannot be reached

replicas out of sync: n2; read the key with --r all to trigger read repair; no response from n3
`
	clitest.Run(t, "", "explain", "b/1", "k&2").Expect(t, "explain", 0, want)
	if got := clitest.Run(t, "", "explain", "b/1", "k&2", "--json"); got.Code != 0 || !strings.Contains(got.Stdout, `"partition": 173,`) {
		t.Errorf("--json: %+v", got)
	}
	clitest.Run(t, "", "explain", "b", "k").Expect(t, "refused", 1, "", "there is no /cluster/explain?bucket=b&key=k")
	clitest.ServeJSON(t, "/cluster/explain?bucket=b&key=k", `{"type":"default"}`)
	clitest.Run(t, "", "explain", "b", "k").Expect(t, "no owners", 1, "", "no owner")
	if got := clitest.Run(t, "", "explain", "--help"); !strings.Contains(got.Stdout, "229cb5f0.3:1 has the form run.epoch:counter") {
		t.Errorf("help: %s", got.Stdout)
	}
}

package operations

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const dataCentresPage = "docs/operate/data-centres.md"

// dataCentres is a cluster on which the manual's commands run.
type dataCentres struct {
	t     *testing.T
	nodes []*e2e.Node
	hosts []string  // pairs of an address in the manual and its replacement, newest first
	admin *e2e.Node // receives the commands
}

func newDataCentres(t *testing.T) *dataCentres {
	t.Parallel()
	e2e.RequireTools(t, "curl")
	return &dataCentres{t: t}
}

// start starts three nodes, which the manual reaches as the given host.
func (d *dataCentres) start(host, flags string) []*e2e.Node {
	for range 3 {
		n := lab.NewNode(d.t, fmt.Sprint("n", len(d.nodes)+1), d.t.TempDir(), strings.Fields(flags)...)
		if d.nodes = append(d.nodes, n); d.admin == nil {
			d.admin = n
		}
		n.Start(d.t, "--join", d.admin.Peer, "--partitions", "8", "--memory", "8%", "--drain", "0")
	}
	started := d.nodes[len(d.nodes)-3:]
	d.hosts = append([]string{host + ":8098", started[0].HTTP}, d.hosts...)
	return started
}

func (d *dataCentres) awaitHealthy() {
	d.t.Helper()
	for _, n := range d.nodes {
		n.AwaitReady(d.t)
		n.AwaitAlive(d.t, len(d.nodes))
	}
	d.expect("healthy", "status --check")
}

// expect repeats a command until it succeeds and prints the text.
func (d *dataCentres) expect(text, command string) {
	d.t.Helper()
	lab.AwaitCommandOutput(d.t, d.admin, text, strings.Fields(command)...)
}

func (d *dataCentres) run(page, heading string) {
	d.t.Helper()
	steps := manualSteps(d.t, page, heading)
	for i := range steps {
		steps[i].Commands = strings.NewReplacer(d.hosts...).Replace(steps[i].Commands)
	}
	if problems := lab.RunScript(d.t, "", steps, d.t.TempDir(), "CARTWHEEL_ENDPOINT="+d.admin.HTTP); len(problems) > 0 {
		d.t.Fatalf("%s, %s", page, strings.Join(problems, "\n"))
	}
}

// expectReplicas checks that the key k of the bucket has n equal replicas.
func (d *dataCentres) expectReplicas(bucket string, n int) {
	d.t.Helper()
	if e := d.admin.Explain(d.t, bucket, "k"); len(e.Owners) != n || e.CheckInSync() != nil {
		d.t.Errorf("the replicas in %s are %+v, want %d equal ones", bucket, e.Owners, n)
	}
}

// TestDataCentresDocument sets up two zones, loses west, adds it again, and retires east.
func TestDataCentresDocument(t *testing.T) {
	d := newDataCentres(t)
	d.start("east", "--zone east --n-per-zone 3 --expect 6")
	west := d.start("west", "--zone west --n-per-zone 3 --expect 6")
	d.awaitHealthy()
	d.run(dataCentresPage, "Set up")
	d.run(dataCentresPage, "Guarantees")
	d.expect("", "put --type consistent b k linearizable")
	for _, n := range west {
		n.Kill()
	}
	d.run(dataCentresPage, "Remove a lost data centre")
	west = d.start("west", "--zone west")
	d.expect("", "cluster plan --join n7,n8,n9")
	d.run(dataCentresPage, "Add a data centre")
	d.admin = west[0]
	d.run(dataCentresPage, "Retire a data centre")
	d.expect("tea", "get notes bob")
	d.expect("linearizable", "get --type consistent b k")
}

func TestConvertClusterWithoutZones(t *testing.T) {
	d := newDataCentres(t)
	d.start("east", "--expect 3")
	d.awaitHealthy()
	d.expect("", "put b k v")
	d.expect("", "put --type consistent b k linearizable")
	d.run("docs/operate/membership.md", "Raise or lower N")
	d.expectReplicas("b", 2)
	d.run(dataCentresPage, "From a cluster without zones")
	d.expectReplicas("b", 3)
	d.expect("linearizable", "get --type consistent b k")
}

func TestConvertClusterWithSixReplicas(t *testing.T) {
	d := newDataCentres(t)
	d.start("east", "--zone east --expect 6")
	west := d.start("west", "--zone west --expect 6")
	d.awaitHealthy()
	d.expect("", "props notes n_val=6 r=local_quorum w=local_quorum")
	d.expect("", `type create unique {"props":{"consistent":true,"n_val":6}}`)
	buckets := []string{"notes", "forgotten", "--type unique b", "--type consistent b"}
	for _, bucket := range buckets {
		d.expect("", "put "+bucket+" k kept")
	}
	d.run(dataCentresPage, "From buckets with `n_val=6`")
	d.expectReplicas("notes", 6)
	d.expectReplicas("forgotten", 6)
	d.admin = west[0]
	for _, bucket := range buckets {
		d.expect("kept", "get "+bucket+" k")
	}
}

package upgrades

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// mixedKeys is enough for several batches of a load, and for several pages of an export.
const mixedKeys = 600

// The jobs run through each kind of endpoint in a cluster that requires TLS and tokens. Two of the
// three members run the latest release, so every quorum includes that release.
func TestBulkJobsWithLatestRelease(t *testing.T) {
	t.Parallel()
	release := latestRelease.newLab(t)
	source := startSecureCluster(t, release, release, lab)
	target := startSecureCluster(t, release, release, lab)
	awaitSecureCluster(t, source)
	awaitSecureCluster(t, target)

	for bucket, member := range map[string]int{"old-endpoint": 0, "new-endpoint": 2} {
		t.Run(bucket, func(t *testing.T) {
			from, to := source[member], target[member]

			loaded := e2e.Records{Bucket: bucket}
			from.load(t, loaded)
			from.expectExport(t, release, loaded)

			replaced := e2e.Records{Bucket: bucket, Version: 1}
			from.load(t, replaced, "--replace")
			from.expectExport(t, release, replaced)

			backup := filepath.Join(t.TempDir(), "backup")
			from.run(t, lab, "admin", "backup", backup, "--bucket", bucket, "--strict")

			restore := to.run(t, lab, "admin", "restore", backup)
			if err := restore.Stderr.CheckContains(fmt.Sprintf("%d objects: %[1]d restored", mixedKeys)); err != nil {
				t.Error(err)
			}
			to.expectExport(t, release, replaced)

			drop := to.run(t, lab, "admin", "bucket", "drop", bucket, "--yes")
			want := fmt.Sprintf("dropped %d keys from %s\n", mixedKeys, bucket)
			if drop.Stdout.String() != want || strings.Contains(drop.Stderr.String(), "warning") {
				t.Errorf("the drop has printed %q and %q, want %q", drop.Stdout.String(), drop.Stderr.String(), want)
			}
			if left := to.run(t, lab, "read", "export", bucket).Stdout.String(); left != "" {
				t.Errorf("the drop has left %d keys", strings.Count(left, "\n"))
			}
		})
	}
}

// secureEndpoint is a member of a cluster that requires TLS and tokens.
type secureEndpoint struct {
	url string
	dir string // holds the certificates, and the file ROLE.token for each role
}

// startSecureCluster starts one member for each binary, and does not wait until they are ready.
func startSecureCluster(t *testing.T, binaries ...*e2e.Lab) (members []secureEndpoint) {
	dir := t.TempDir()
	names := make([]string, len(binaries))
	for i := range names {
		names[i] = fmt.Sprint("n", i+1)
	}
	writeCredentials(t, dir, names)

	var join []string
	for i, name := range names {
		flags := []string{"--expect", fmt.Sprint(len(names)), "--partitions=16", "--certs", filepath.Join(dir, name)}
		n := lab.NewNode(t, name, t.TempDir(), flags...)
		n.Lab = binaries[i]
		n.Start(t, join...)

		if i == 0 {
			join = []string{"--join", n.Peer}
		}
		members = append(members, secureEndpoint{"https://" + n.HTTP, dir})
	}
	return members
}

// awaitSecureCluster waits until the cluster is healthy, and checks that it requires TLS and tokens.
func awaitSecureCluster(t *testing.T, members []secureEndpoint) {
	for _, m := range members {
		e2e.Eventually(t, e2e.ShortTimeout, m.url+" reports a healthy and secure cluster", func() error {
			status, code := lab.Run(t, e2e.ShortTimeout, m.command(t, "admin", "status", "--check"))
			if code != 0 {
				return fmt.Errorf("%s%s", status.Stdout.String(), status.Stderr.String())
			}
			return nil
		})
	}

	status := members[0].run(t, lab, "admin", "status")
	for _, line := range []string{"tokens: required by %d of %[1]d members", "TLS: require on %d of %[1]d members"} {
		if err := status.Stdout.CheckContains(fmt.Sprintf(line, len(members))); err != nil {
			t.Fatal(err)
		}
	}
}

// writeCredentials creates the certificates of the nodes, and gives all nodes a token for each role.
func writeCredentials(t *testing.T, dir string, nodes []string) {
	run := func(args ...string) string {
		p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args, Dir: dir})
		if code != 0 {
			t.Fatalf("%q exited with code %d", args, code)
		}
		return p.Stdout.String()
	}

	initArgs := []string{"certs", "init"}
	for _, name := range nodes {
		initArgs = append(initArgs, name+"=127.0.0.1")
	}
	run(initArgs...)

	tokens := filepath.Join(dir, nodes[0], "tokens.yaml")
	for _, role := range []string{"read", "write"} {
		token := run("token", "add", role, "--role", role, "--tokens", tokens)
		e2e.WriteFile(t, filepath.Join(dir, role+".token"), token)
	}
	content, err := os.ReadFile(tokens)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range nodes[1:] {
		e2e.WriteFile(t, filepath.Join(dir, name, "tokens.yaml"), string(content))
	}
}

func (e secureEndpoint) command(t *testing.T, role string, args ...string) e2e.Command {
	return e2e.Command{Args: args, Env: []string{
		"CARTWHEEL_ENDPOINT=" + e.url,
		"CARTWHEEL_CA=" + filepath.Join(e.dir, "ca", "ca.crt"),
		"CARTWHEEL_TOKEN_FILE=" + filepath.Join(e.dir, role+".token"),
		"XDG_CACHE_HOME=" + t.TempDir(),
	}}
}

// run runs a command of the binary with a token of the role. The command must succeed.
func (e secureEndpoint) run(t *testing.T, binary *e2e.Lab, role string, args ...string) *e2e.Process {
	t.Helper()
	p, code := binary.Run(t, e2e.LongTimeout, e.command(t, role, args...))
	if code != 0 {
		t.Fatalf("%q exited with code %d", args, code)
	}
	return p
}

// load sends all records to this endpoint, where a ring-aware load would use both releases.
func (e secureEndpoint) load(t *testing.T, records e2e.Records, flags ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "records.jsonl")
	e2e.WriteFile(t, file, mixedLines(t, records))

	e.run(t, lab, "write", append([]string{"load", records.Bucket, file, "--ring-aware=false"}, flags...)...)
}

func mixedLines(t *testing.T, records e2e.Records) string {
	t.Helper()
	var lines bytes.Buffer
	if err := records.WriteLines(&lines, 0, mixedKeys); err != nil {
		t.Fatal(err)
	}
	return lines.String()
}

// fieldsOfExport matches the fields that an export adds to a loaded record.
var fieldsOfExport = regexp.MustCompile(`,"(context|content_type)":"[^"]*"`)

// expectExport exports a bucket with a token that may only read. The export must have exactly the
// records, must cause no warning, and must equal the export of the release's own command.
func (e secureEndpoint) expectExport(t *testing.T, release *e2e.Lab, records e2e.Records) {
	t.Helper()
	export := e.run(t, lab, "read", "export", records.Bucket)
	got := export.Stdout.String()

	if fieldsOfExport.ReplaceAllString(got, "") != mixedLines(t, records) {
		t.Fatalf("the export does not have exactly the records of version %d", records.Version)
	}
	if got != e.run(t, release, "read", "export", records.Bucket).Stdout.String() {
		t.Fatal("the export differs from that of the latest release")
	}

	// A slow export also prints its progress.
	onlyCounts := regexp.MustCompile(`^(exported \d+ keys?\n)+$`)
	if messages := export.Stderr.String(); !onlyCounts.MatchString(messages) {
		t.Errorf("the export has printed more than its progress:\n%s", messages)
	}
}

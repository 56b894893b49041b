package report

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/result"
)

// defaultN is the N of a cluster whose operator has not chosen another.
const defaultN = 3

// commandIntroduction precedes the command in the terminal and on the page.
const commandIntroduction = "To set this configuration on a bucket, replace BUCKET with its name:"

// curlCommand returns the shell command that gives the bucket BUCKET the quorums of a configuration. A temporary cluster no
// longer exists when the user reads the command, so the command then suits a cluster with the default address and N.
func curlCommand(l result.Levels, cluster result.Cluster) string {
	endpoint := client.DefaultEndpoint
	inheritedN := defaultN
	if !cluster.Local && len(cluster.Nodes) > 0 {
		endpoint = strings.TrimRight(cluster.Nodes[0].URL, "/")
		inheritedN = min(cluster.N, cluster.Members)
	}

	path := "/v1/buckets/BUCKET/props"
	body := bucketProperties(l, inheritedN)
	if cluster.NoV1 {
		path = "/buckets/BUCKET/props"
		body = `{"props":` + body + "}"
	}
	return "curl -X PUT " + shellWord(endpoint+path) + " --json " + shellWord(body)
}

// bucketProperties returns a configuration as a JSON object. The object has n_val only if the bucket would inherit another N.
func bucketProperties(l result.Levels, inheritedN int) string {
	var fields []string
	add := func(name, quorum string) {
		if number, err := strconv.Atoi(quorum); err == nil {
			fields = append(fields, fmt.Sprintf("%q:%d", name, number))
		} else if quorum != "" {
			fields = append(fields, fmt.Sprintf("%q:%q", name, quorum))
		}
	}

	if l.N != inheritedN && !l.PerZone {
		add("n_val", strconv.Itoa(l.N))
	}
	add("r", cmp.Or(l.R, "quorum"))
	add("w", cmp.Or(l.W, "quorum"))
	add("pr", l.PR)
	add("pw", l.PW)
	add("dw", l.DW)
	if !l.Sloppy {
		fields = append(fields, `"sloppy_quorum":false`)
	}
	return "{" + strings.Join(fields, ",") + "}"
}

var needsNoQuotes = regexp.MustCompile(`^[\w./:-]+$`)

// shellWord returns text as one printable word for a shell.
func shellWord(text string) string {
	if needsNoQuotes.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(escapeUnprintable(text), "'", `'\''`) + "'"
}

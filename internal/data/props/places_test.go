package props

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A place is a file that needs a decision or a description for each property, which the schema cannot
// supply. Finding the name there is only a reminder, and does not replace a test of the behaviour.
type place struct {
	file string
	// pattern matches the file if it handles a property. NAME stands for the property's name, and
	// IDENTIFIER for that name in Go, such as MaxValueBytes.
	pattern      string
	advice       string
	onlyDeferred bool     // the place ignores the properties that predate defineWithTwin
	exempt       []string // the properties that the place ignores on purpose
}

var places = []place{
	{
		file:         "internal/cli/datacmd/props.go",
		pattern:      `func withUnsetProperties.*\n(\t.*\n|\n)*\t.*"NAME"`,
		advice:       "accept it in withUnsetProperties, unless the node is too old",
		onlyDeferred: true,
	},
	{
		file:    "internal/server/ui/page/props.js",
		pattern: `const PROPERTIES = .*\n(  .*\n)*  NAME:|const RESET_PROPERTIES = .*"NAME"`,
		advice:  "add it to PROPERTIES",
		exempt:  []string{indexesName, changesName, dataTypeName, consistentName, dwFollowsWName}, // These have other controls.
	},
	{
		file:         "internal/server/ui/page/props.js",
		pattern:      `function valueOf.*\n(  .*\n)*  .*"NAME"`,
		advice:       "give it a default in valueOf, because a node omits an unset value",
		onlyDeferred: true,
		exempt:       []string{indexesName, changesName},
	},
	{
		file:         "internal/server/ui/page/props.js",
		pattern:      `function resetProps.*\n(  .*\n|\n)*  .*\bNAME: `,
		advice:       "give it a default in resetProps, because a node omits an unset value",
		onlyDeferred: true,
		exempt:       []string{indexesName, changesName},
	},
	{
		file:         "internal/server/ui/page/props.js",
		pattern:      `const ACCEPT_DEFAULT = .*"NAME"`,
		advice:       "add it to ACCEPT_DEFAULT, so that a reset can unset it",
		onlyDeferred: true,
		exempt:       []string{indexesName, changesName},
	},
	{
		file:    "httpapi/openapi.yaml",
		pattern: `\n {4}Props:\n( {6}.*\n)* {8}NAME:`,
		advice:  "describe it in the schema Props",
	},
	{
		file:    "docs/reference/bucket-properties.md",
		pattern: "\n\\|[^|\n]*`NAME`",
		advice:  "give it a row in a table",
		exempt:  []string{"last_write_wins", dwFollowsWName}, // The page on Riak describes these.
	},
	{
		file:         "httpapi/internal/buckets/drop.go",
		pattern:      `\.IDENTIFIER\b`,
		advice:       "drops bypass admitWrite, so apply it here if it restricts deletes",
		onlyDeferred: true,
		exempt:       []string{indexesName, changesName, maxValueName},
	},
	{
		file:         "internal/data/backup/restore.go",
		pattern:      `\.IDENTIFIER\b`,
		advice:       "restores bypass admitWrite, so apply it here and in register.go if it restricts them",
		onlyDeferred: true,
		exempt:       []string{indexesName, changesName, maxValueName},
	},
}

func (p place) needs(name string) bool {
	isCovered := !p.onlyDeferred || slices.Contains(deferredNames, name)
	return hasEffect(name) && isCovered && !slices.Contains(p.exempt, name)
}

func (p place) patternFor(name string) *regexp.Regexp {
	identifier := "(?i:" + strings.ReplaceAll(name, "_", "") + ")"
	placeholders := strings.NewReplacer("NAME", name, "IDENTIFIER", identifier)
	return regexp.MustCompile(placeholders.Replace(p.pattern))
}

func TestEveryPlaceHandlesEveryProperty(t *testing.T) {
	for _, p := range places {
		text, err := os.ReadFile(filepath.Join("../../..", p.file))
		if err != nil {
			t.Fatal(err)
		}

		for _, name := range slices.Sorted(maps.Keys(schema)) {
			if p.needs(name) && !p.patternFor(name).Match(text) {
				t.Errorf("%s lacks the property %s: %s; otherwise exempt it in places_test.go", p.file, name, p.advice)
			}
		}
	}
}

func TestRestoreHasARuleForEveryNewProperty(t *testing.T) {
	safeForExistingObjects := []string{indexesName, changesName, maxValueName}

	for name, hidden := range hiddenTwins {
		value := json.RawMessage("1")
		c := Change{key: newKey("", "b"), values: map[string]json.RawMessage{name: value, hidden: value}}
		harmless, _ := c.Harmless(newSet(Defaults{N: 3}))

		isRestored := len(harmless.values) > 0
		if isRestored != slices.Contains(safeForExistingObjects, name) {
			t.Errorf("internal/data/props/restore.go needs one rule for the property %s: list it in Harmless if it can "+
				"move, hide or expire objects, and otherwise in safeForExistingObjects", name)
		}
	}
}
